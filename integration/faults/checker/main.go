// Command checker decides whether the clients' operations on each key are linearizable.
//
// It reads one JSON operation per line and writes one verdict per key. Porcupine does the search. The model is a value
// and a version that every write increments, like a znode or an etcd key. Without versions it is a plain register. No
// value may be written twice to one key.
//
// Unanswered writes make the search explode, because each may take effect at any later time or never. So an unanswered
// write whose value was read gets the version that was read with it. The unobserved ones are interchangeable and are
// only counted: that many versions may be missing.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"
)

// unknown marks a version that the server did not report. As an expected version it means "any".
const unknown = -1

// operation is a line of the input. Times are microseconds of one clock.
type operation struct {
	Key     string `json:"key"`
	Client  int    `json:"client"`
	IsWrite bool   `json:"is_write"`
	// Value is the value written or read.
	Value string `json:"value"`
	// Expected is the version that a conditional write requires.
	Expected int64 `json:"expected"`
	// Version is the version after the write, or the version read.
	Version int64 `json:"version"`
	// IsRefused marks a conditional write that failed on a version mismatch.
	IsRefused bool  `json:"is_refused"`
	Called    int64 `json:"called"`
	// Returned is missing when no answer came: the write took effect at any later time, or never.
	Returned *int64 `json:"returned"`
}

type register struct {
	version int64
	value   string
	// missing counts the versions that no known write explains.
	missing int64
}

type verdict struct {
	Key        string `json:"key"`
	Result     string `json:"result"`
	Operations int    `json:"operations"`
}

// step returns whether the operation is legal in the state, and the next state. Over the whole history, at most
// `unseen` unobserved writes may take effect.
func step(before register, asked operation, unseen int64) (bool, register) {
	if !asked.IsWrite {
		return asked.Value == before.value && (asked.Version == unknown || asked.Version == before.version), before
	}
	isExpected := asked.Expected == unknown || asked.Expected == before.version
	if asked.IsRefused {
		return !isExpected || before.missing < unseen, before
	}
	after := register{before.version + 1, asked.Value, before.missing}
	if asked.Version != unknown {
		skipped := asked.Version - after.version
		after.version = asked.Version
		after.missing += skipped
		isAsked := asked.Expected == unknown || asked.Expected == asked.Version-1
		return isAsked && skipped >= 0 && after.missing <= unseen, after
	}
	if !isExpected {
		return asked.Returned == nil, before
	}
	return true, after
}

func describe(input, _ any) string {
	asked := input.(operation)
	if !asked.IsWrite {
		return fmt.Sprintf("read %s at version %d", asked.Value, asked.Version)
	}
	return fmt.Sprintf("write %s at %d: version %d, refused %t", asked.Value, asked.Expected, asked.Version, asked.IsRefused)
}

// prepare drops unanswered reads and unobserved writes, and gives each other unanswered write the version that a
// reader saw. It also returns the number of unobserved writes.
func prepare(operations []operation) ([]operation, int64) {
	shown := map[string]int64{}
	for _, done := range operations {
		if !done.IsWrite && done.Returned != nil {
			shown[done.Value] = done.Version
		}
	}
	var unseen int64
	known := make([]operation, 0, len(operations))
	for _, done := range operations {
		if done.Returned == nil {
			version, isShown := shown[done.Value]
			if !done.IsWrite {
				continue
			}
			if !isShown {
				unseen++
				continue
			}
			done.Version = version
		}
		known = append(known, done)
	}
	return known, unseen
}

// judge checks one key. An unanswered write may take effect after all others, so it returns last.
func judge(key string, operations []operation, first register, limit time.Duration, picture string) verdict {
	operations, unseen := prepare(operations)
	var end int64
	for _, done := range operations {
		end = max(end, done.Called+1)
		if done.Returned != nil {
			end = max(end, *done.Returned+1)
		}
	}
	history := make([]porcupine.Operation, 0, len(operations))
	for _, done := range operations {
		returned := end
		if done.Returned != nil {
			returned = *done.Returned
		}
		history = append(history, porcupine.Operation{
			ClientId: done.Client, Input: done, Call: done.Called, Output: nil, Return: returned,
		})
	}
	model := porcupine.Model{
		Init: func() any { return first },
		Step: func(state, input, _ any) (bool, any) {
			return step(state.(register), input.(operation), unseen)
		},
		DescribeOperation: describe,
	}
	result, info := porcupine.CheckOperationsVerbose(model, history, limit)
	if result == porcupine.Illegal && picture != "" {
		if err := porcupine.VisualizePath(model, info, picture); err != nil {
			fail(err)
		}
	}
	return verdict{key, string(result), len(history)}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(2)
}

func main() {
	limit := flag.Duration("limit", time.Minute, "how long to search one key before its verdict is Unknown")
	picture := flag.String("picture", "", "an HTML file for the visualization of a key that is Illegal")
	version := flag.Int64("version", 0, "the version that every key has at first; its value is empty")
	flag.Parse()
	operations := map[string][]operation{}
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var done operation
		if err := json.Unmarshal(lines.Bytes(), &done); err != nil {
			fail(fmt.Errorf("%w in %s", err, lines.Text()))
		}
		operations[done.Key] = append(operations[done.Key], done)
	}
	if err := lines.Err(); err != nil {
		fail(err)
	}
	keys := make([]string, 0, len(operations))
	for key := range operations {
		keys = append(keys, key)
	}
	sort.Strings(keys)
	output := json.NewEncoder(os.Stdout)
	for _, key := range keys {
		if err := output.Encode(judge(key, operations[key], register{version: *version}, *limit, *picture)); err != nil {
			fail(err)
		}
	}
}
