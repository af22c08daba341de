package main

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/anishathalye/porcupine"
)

// Porcupine stores one bit per operation for each step that it takes, so its memory grows with the square of the history's length.
const searchBytesMax = 2 << 30

// The approximate size of a step without those bits.
const stepBytes = 128

var (
	errViolated = errors.New("not linearizable")
	errTimeout  = errors.New("undecided, because the search timed out; raise -timeout, or check a shorter run")
	errMemory   = errors.New("undecided, because the search needs too much memory; check a shorter run")
)

// search returns nil if Porcupine finds an order of a partition's operations that agrees with their times and with the model.
func search(operations []*operation, timeout time.Duration, bytesMax int64) error {
	// Porcupine would take this for no limit.
	if timeout <= 0 {
		return errTimeout
	}
	// The operation without an input ends the history. Only unknown outcomes can be ordered after it.
	history := []porcupine.Operation{{Call: math.MaxInt64, Return: math.MaxInt64}}
	for _, op := range operations {
		completedNs := op.completedNs
		if op.kind.isUnknown() {
			completedNs = math.MaxInt64
		}
		history = append(history, porcupine.Operation{Input: op, Call: op.invokedNs, Return: completedNs})
	}

	m := newModel(operations)
	stepsLeft := bytesMax / int64(len(history)/8+stepBytes)
	hasFit := map[*operation]bool{}
	step := func(current, input, _ any) (bool, any) {
		if input == nil {
			return true, state{hasEnded: true}
		}
		op := input.(*operation)
		fits, next := m.step(current.(state), op)
		if !fits || stepsLeft == 0 {
			return false, nil
		}
		stepsLeft--
		hasFit[op] = true
		return true, next
	}
	result := porcupine.CheckOperationsTimeout(porcupine.Model{Init: func() any { return state{} }, Step: step}, history, timeout)
	switch {
	case result == porcupine.Ok:
		return nil
	case result == porcupine.Unknown:
		return errTimeout
	case stepsLeft == 0:
		return errMemory
	}
	// The lines are in the order of completion, so the search did not get past this one.
	for _, op := range operations {
		if !op.kind.isUnknown() && !hasFit[op] {
			return fmt.Errorf("%w: no order of the operations explains line %d", errViolated, op.line)
		}
	}
	return errViolated
}
