package main

import (
	"cmp"
	"slices"
)

// A state is a log without gaps. It needs no records, because an offset never changes its record: see model.records.
type state struct {
	end      uint64
	unseen   int  // the number of ranked appends that have taken effect
	hasEnded bool // the history is over; the remaining appends with an unknown outcome have had no effect
}

// A model is the sequential specification of one partition.
//
// An append with an unknown outcome takes effect at most once, at any time after its invocation. A partition has hundreds of them,
// too many to try each subset. The fields exclude only orders that must fail later, or that are equivalent to another order.
type model struct {
	// The record at each offset, according to the final read or else to an acknowledgment.
	records map[uint64]*record
	// The records of the final read.
	wasRead map[record]bool
	// The order of invocation of the unconditional appends that were neither acknowledged nor read. They may still have taken
	// effect before a trim. Nothing distinguishes them, and an earlier one fits wherever a later one does.
	ranks map[*operation]int
}

func newModel(operations []*operation) *model {
	m := &model{records: map[uint64]*record{}, wasRead: map[record]bool{}, ranks: map[*operation]int{}}
	for _, op := range operations {
		for _, read := range op.reads {
			m.records[read.offset] = read.record
			if read.record != nil {
				m.wasRead[*read.record] = true
			}
		}
	}
	byInvocation := func(a, b *operation) int { return cmp.Compare(a.invokedNs, b.invokedNs) }
	for _, op := range slices.SortedStableFunc(slices.Values(operations), byInvocation) {
		_, isTaken := m.records[op.offset]
		if (op.kind == appended || op.kind == conditionMet) && !isTaken {
			m.records[op.offset] = &op.record
		}
		if op.kind == appendUnknown && !m.wasRead[op.record] {
			m.ranks[op] = len(m.ranks)
		}
	}
	return m
}

// step reports whether the operation can take effect in a state, and returns the next state.
func (m *model) step(s state, op *operation) (bool, state) {
	if s.hasEnded {
		return op.kind.isUnknown(), s
	}
	switch op.kind {
	case endOffset:
		return op.offset == s.end, s
	case finalRead:
		return op.offset == s.end && areConsecutive(op.reads), s
	case conditionConflict:
		return op.expected != s.end, s
	case conditionMet, conditionUnknown:
		if op.expected != s.end {
			return false, s
		}
	}
	if !op.kind.isUnknown() && op.offset != s.end {
		return false, s
	}
	next := state{end: s.end + 1, unseen: s.unseen}
	if known, isKnown := m.records[s.end]; isKnown {
		return known != nil && *known == op.record, next
	}
	if rank, isRanked := m.ranks[op]; isRanked {
		next.unseen++
		return rank == s.unseen, next
	}
	return !m.wasRead[op.record], next
}

func areConsecutive(reads []read) bool {
	for at, read := range reads {
		if read.offset != reads[0].offset+uint64(at) {
			return false
		}
	}
	return true
}
