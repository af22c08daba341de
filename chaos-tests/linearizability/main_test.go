package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const (
	unknown  = `{"info":"timed out"}`
	failed   = `{"fail":"no leader"}`
	conflict = `{"fail":"partition 0 of topic orders does not end at offset 0"}`
)

func ok(result any) string { return fmt.Sprintf(`{"ok":%v}`, result) }

// line returns an operation of process 0 that takes 5 ns. The time of its invocation is also the number of its record.
func line(at int, call, outcome string) string {
	const format = `{"process":0,"partition":[0,0],"invoked_ns":%d,"completed_ns":%d,"number":%d,"call":%s,"outcome":%s}` + "\n"
	return fmt.Sprintf(format, at, at+5, at, call, outcome)
}

func send(at int, outcome string) string { return line(at, `"send"`, outcome) }
func end(at, offset int) string          { return line(at, `"end-offset"`, ok(offset)) }
func drain(reads string) string          { return line(9000, `"drain"`, ok("["+reads+"]")) }

func sendAt(at, expected int, outcome string) string {
	return line(at, fmt.Sprintf(`"append","expected":%d`, expected), outcome)
}

func expect(t *testing.T, history string, code int, text string, flags ...string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "history.jsonl")
	if err := os.WriteFile(path, []byte(history), 0o600); err != nil {
		t.Fatal(err)
	}
	var output strings.Builder
	if found := run(append(flags, path), &output, &output); found != code || !strings.Contains(output.String(), text) {
		t.Errorf("expected exit code %d and %q, found %d and:\n%s", code, text, found, &output)
	}
}

// The histories of the tests begin with this append.
var first = send(0, ok(0))

func TestLinearizableHistoriesAreAccepted(t *testing.T) {
	for name, history := range map[string]string{
		"concurrent operations in any order":  send(10, ok(2)) + send(11, ok(1)) + end(12, 1),
		"one of two conditions is met":        sendAt(10, 1, conflict) + sendAt(11, 1, ok(1)),
		"a failure is not always a conflict":  sendAt(10, 1, failed),
		"unknown appends without effect":      send(10, unknown) + sendAt(11, 7, unknown) + end(20, 1),
		"an unknown append after its timeout": send(10, unknown) + end(20, 1) + end(30, 2),
		"unknown appends in reverse order":    send(10, unknown) + send(20, unknown) + drain("[1,[0,20]],[2,[0,10]]"),
		"unknown appends recorded late":       end(20, 2) + send(30, unknown) + send(10, unknown),
		"unknown appends that were trimmed":   send(10, unknown) + sendAt(20, 1, unknown) + send(30, ok(3)) + drain("[3,[0,30]]"),
		"partitions are independent":          strings.Replace(send(10, ok(0)), "[0,0]", "[0,1]", 1),
	} {
		t.Run(name, func(t *testing.T) { expect(t, first+history, exitLinearizable, "linearizable: ") })
	}
}

func TestViolationsAreRejected(t *testing.T) {
	for name, history := range map[string]string{
		"a stale end offset":                end(10, 0),
		"an end offset goes back":           send(10, unknown) + end(20, 2) + end(30, 1),
		"an offset is acknowledged twice":   send(1, ok(0)),
		"offsets contradict real time":      send(10, ok(2)) + send(20, ok(1)),
		"a wrong offset is acknowledged":    send(10, ok(7)) + drain("[1,[0,10]]"),
		"a false condition is met":          sendAt(10, 0, ok(1)),
		"a true condition is a conflict":    sendAt(10, 1, conflict),
		"a false condition has an effect":   sendAt(10, 0, unknown) + end(20, 2),
		"a failed append has an effect":     send(10, failed) + end(20, 2),
		"an effect precedes its invocation": end(10, 2) + send(20, unknown),
		"a duplicate":                       send(10, unknown) + send(11, unknown) + drain("[1,[0,10]],[2,[0,10]]"),
		"a lost record":                     send(10, ok(1)) + drain("[0,[0,0]]"),
		"a gap in the final read":           send(10, ok(1)) + send(20, ok(2)) + drain("[0,[0,0]],[2,[0,20]]"),
		"a replaced record":                 send(1, unknown) + drain("[0,[0,1]]"),
		"a corrupt record":                  drain("[0,null]"),
	} {
		t.Run(name, func(t *testing.T) { expect(t, first+history, exitViolated, "violated: 1 of 1") })
	}
}

func TestManyUnknownOutcomesAreDecided(t *testing.T) {
	history := first
	for at := range 500 {
		history += send(10+at, unknown)
	}
	expect(t, history+end(1000, 250), exitLinearizable, " 500 appends with an unknown outcome")
	expect(t, history+end(1000, 502), exitViolated, "line 502")
}

func TestInvalidOrEmptyInputIsUndecided(t *testing.T) {
	expect(t, "", exitUndecided, "no acknowledged appends")
	expect(t, send(0, unknown)+line(10, `"poll"`, ok("[]")), exitUndecided, "no acknowledged appends")
	for _, invalid := range []string{first[:40], "{}", send(10, "{}"), send(10, ok(-1)), line(10, `"append"`, unknown)} {
		expect(t, first+invalid, exitUndecided, "line 2 is not a valid history operation")
	}
	expect(t, first, exitUndecided, "usage: ", "-timeout", "soon")
}

func TestASearchThatReachesALimitIsUndecided(t *testing.T) {
	// To reject the last read, Porcupine would have to try each subset of the others.
	history := first + strings.Repeat(end(10, 1), 60) + end(20, 0)
	expect(t, history, exitUndecided, "timed out", "-timeout", "20ms")
	expect(t, history, exitUndecided, "timed out", "-timeout", "0")
	partitions, err := readHistory(strings.NewReader(history))
	if err == nil {
		err = search(partitions[partitionKey{}], time.Hour, 1<<16)
	}
	if !errors.Is(err, errMemory) {
		t.Errorf("expected the memory limit, found %v", err)
	}
}
