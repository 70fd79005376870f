package main

import (
	"strings"
	"testing"
)

const passingPackage = `{"Action":"output","Package":"a","Test":"TestA","Output":"chatter\n"}
{"Action":"pass","Package":"a","Test":"TestA/sub"}
{"Action":"pass","Package":"a","Test":"TestA"}
{"Action":"skip","Package":"a","Test":"TestS"}
{"Action":"pass","Package":"a"}
{"Action":"skip","Package":"empty"}
`

func TestPassingRunShowsOnlyCounts(t *testing.T) {
	var out strings.Builder
	ok := summarize(strings.NewReader(passingPackage), &out)
	if text := out.String(); !ok || strings.Contains(text, "chatter") || !strings.HasSuffix(text, "1 tests passed, 0 failed, 1 skipped, in 1 packages.\n") {
		t.Errorf("passed: %v\n%s", ok, text)
	}
}

func TestReportSaysWhatSkippedTestsNeed(t *testing.T) {
	const skip = `{"Action":"output","Package":"b","Test":"TestB","Output":"    b_test.go:7: needs another Go\n"}
{"Action":"skip","Package":"b","Test":"TestB"}
`
	var out strings.Builder
	summarize(strings.NewReader(skip+skip+passingPackage), &out)
	if !strings.Contains(out.String(), "Skipped 2 times: needs another Go\n") {
		t.Error(&out)
	}
}

func TestEachKindOfFailureFailsTheRunAndShowsItsCause(t *testing.T) {
	const (
		output     = `{"Action":"output","Package":"b","Test":"TestB","Output":"the cause\n"}` + "\n"
		packageEnd = `{"Action":"fail","Package":"b"}`
	)
	for name, events := range map[string]string{
		"test":     passingPackage + output + `{"Action":"fail","Package":"b","Test":"TestB"}` + "\n" + packageEnd,
		"timeout":  passingPackage + output + packageEnd,
		"build":    passingPackage + `{"Action":"build-output","Output":"the cause\n"}` + "\n" + packageEnd,
		"killed":   passingPackage + output,
		"no tests": "the cause\n",
	} {
		var out strings.Builder
		if ok := summarize(strings.NewReader(events), &out); ok || strings.Count(out.String(), "the cause") != 1 {
			t.Errorf("%s: passed: %v\n%s", name, ok, &out)
		}
	}
}
