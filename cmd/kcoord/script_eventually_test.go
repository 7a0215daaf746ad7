package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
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

// eventuallyGet has the arguments REGEXP URL. It prints the first response that matches.
func eventuallyGet(ts *testscript.TestScript, _ bool, args []string) {
	pattern := regexp.MustCompile("(?m)" + args[0])
	var body []byte
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); <-time.After(pollInterval) {
		resp, err := http.Get(args[1])
		ts.Check(err)
		body, err = io.ReadAll(resp.Body)
		ts.Check(errors.Join(err, resp.Body.Close()))
		if pattern.Match(body) {
			fmt.Fprintf(ts.Stdout(), "%s", body)
			return
		}
	}
	ts.Fatalf("the response does not match %s: %s", args[0], body)
}
