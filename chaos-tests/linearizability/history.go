package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// The history has no error codes, so a conflict is recognized by the text of the SDK's ProduceError::EndOffsetMismatch.
// check.sh fails if a run has no conflicts, which reveals a change of that text.
const conflictText = "does not end at offset"

// A kind is a type of request together with its outcome.
type kind int

const (
	appended kind = iota
	appendUnknown
	conditionMet
	conditionConflict
	conditionUnknown
	endOffset
	finalRead
	kindCount
)

var kindNames = [kindCount]string{
	appended:          "acknowledged appends",
	appendUnknown:     "appends with an unknown outcome",
	conditionMet:      "acknowledged conditional appends",
	conditionConflict: "conditional appends with a conflict",
	conditionUnknown:  "conditional appends with an unknown outcome",
	endOffset:         "end offsets",
	finalRead:         "final reads",
}

func (k kind) isUnknown() bool { return k == appendUnknown || k == conditionUnknown }

// A partitionKey is the number of a topic and the index of one of its partitions.
type partitionKey [2]uint32

// A record is identified by its process and its number in that process.
type record [2]uint64

// A read is a record at an offset. The record is nil if no client can have written its bytes.
type read struct {
	offset uint64
	record *record
}

func (r *read) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &[]any{&r.offset, &r.record})
}

// An operation is a line of the history that the model covers.
type operation struct {
	kind        kind
	line        int
	invokedNs   int64
	completedNs int64
	record      record
	expected    uint64 // the condition of a conditional append
	offset      uint64 // the acknowledged offset, or the end offset that was read
	reads       []read // the records of a final read
}

// An entry is a line in the format of chaos-tests/src/history/operation.rs.
type entry struct {
	Call        string
	Process     *uint64
	Partition   *partitionKey
	InvokedNs   *int64 `json:"invoked_ns"`
	CompletedNs *int64 `json:"completed_ns"`
	Number      *uint64
	Expected    json.RawMessage // not a number in the operations of key streams
	Outcome     struct {
		Ok   json.RawMessage
		Fail *string
		Info *string
	}
}

// readHistory returns the operations that the model covers, by partition.
func readHistory(input io.Reader) (map[partitionKey][]*operation, error) {
	partitions := map[partitionKey][]*operation{}
	lines := bufio.NewScanner(input)
	lines.Buffer(nil, 1<<30) // A final read is one line.
	for line := 1; lines.Scan(); line++ {
		var e entry
		var op *operation
		err := json.Unmarshal(lines.Bytes(), &e)
		if err == nil {
			op, err = e.operation()
		}
		if err != nil {
			return nil, fmt.Errorf("line %d is not a valid history operation: %w", line, err)
		}
		if op != nil {
			op.line = line
			partitions[*e.Partition] = append(partitions[*e.Partition], op)
		}
	}
	return partitions, lines.Err()
}

// operation returns nil if the entry is outside the model, or has neither changed nor observed the log.
func (e *entry) operation() (*operation, error) {
	if e.Call == "" || e.Process == nil || e.Partition == nil || e.InvokedNs == nil || e.CompletedNs == nil {
		return nil, errors.New("call, process, partition, invoked_ns or completed_ns is missing")
	}
	isConditional := e.Call == "append"
	isWrite := isConditional || e.Call == "send"
	if !isWrite && e.Call != "end-offset" && e.Call != "drain" {
		return nil, nil
	}
	op := &operation{invokedNs: *e.InvokedNs, completedNs: *e.CompletedNs}
	if op.completedNs < op.invokedNs {
		return nil, errors.New("it completes before it is invoked")
	}
	if isWrite {
		if e.Number == nil {
			return nil, errors.New("number is missing")
		}
		op.record = record{*e.Process, *e.Number}
	}
	if isConditional && json.Unmarshal(e.Expected, &op.expected) != nil {
		return nil, errors.New("expected is not an offset")
	}

	switch outcome := e.Outcome; {
	case outcome.Fail != nil && isConditional && strings.Contains(*outcome.Fail, conflictText):
		op.kind = conditionConflict
	case outcome.Info != nil && isConditional:
		op.kind = conditionUnknown
	case outcome.Info != nil && isWrite:
		op.kind = appendUnknown
	case outcome.Fail != nil || outcome.Info != nil:
		return nil, nil
	case outcome.Ok == nil || string(outcome.Ok) == "null":
		return nil, errors.New("its outcome is missing")
	case e.Call == "drain":
		// If all records were trimmed, the read does not show the end offset.
		if err := json.Unmarshal(outcome.Ok, &op.reads); err != nil || len(op.reads) == 0 {
			return nil, err
		}
		op.kind = finalRead
		op.offset = op.reads[len(op.reads)-1].offset + 1
	default:
		op.kind = map[string]kind{"send": appended, "append": conditionMet, "end-offset": endOffset}[e.Call]
		return op, json.Unmarshal(outcome.Ok, &op.offset)
	}
	return op, nil
}
