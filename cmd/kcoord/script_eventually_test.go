package main

import (
	"regexp"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// Command of scripts for quorums, in which an election can fail any command:
//
//	eventually REGEXP ARGS…  repeat kcoord ARGS… until its output or its error matches. Set $MATCH to the last group

func eventually(ts *testscript.TestScript, _ bool, args []string) {
	pattern := regexp.MustCompile("(?m)" + args[0])
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); <-time.After(pollInterval) {
		_ = ts.Exec("kcoord", args[1:]...)
		if groups := pattern.FindStringSubmatch(ts.ReadFile("stdout") + ts.ReadFile("stderr")); groups != nil {
			ts.Setenv("MATCH", groups[len(groups)-1])
			return
		}
	}
	ts.Fatalf("the output does not match %s", args[0])
}
