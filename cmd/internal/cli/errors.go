package cli

import (
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// Exit codes.
const (
	ExitFailure   = 1 // something went wrong
	ExitUserError = 2 // see package usererror
	exitRefused   = 3 // the error is a refusal
)

// refusal is the error for a valid command that kcoord refused, because a group is in use or a plan is out of date, for
// example.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// Refuse marks an error as a refusal, which has its own exit code.
func Refuse(err error) error { return refusal{err} }

// PrintError prints an error in one line and returns the exit code. Without an error it prints nothing.
func PrintError(err error) int {
	if err == nil {
		return 0
	}
	Warnf("kcoord: %s", usererror.OneLine(err))
	if usererror.Is(err) {
		return ExitUserError
	}
	if errors.As(err, &refusal{}) {
		return exitRefused
	}
	return ExitFailure
}

// JoinErrors joins errors like errors.Join, but in one line and without repeated messages.
func JoinErrors(errs []error) error {
	var texts []string
	for _, err := range errs {
		if err != nil && !slices.Contains(texts, err.Error()) {
			texts = append(texts, err.Error())
		}
	}
	if texts == nil {
		return nil
	}
	return rewordedError{errors.Join(errs...), strings.Join(texts, "; ")}
}

type rewordedError struct {
	error
	text string
}

func (r rewordedError) Error() string { return r.text }
func (r rewordedError) Unwrap() error { return r.error }

// IsHostPort reports whether an address has both a host and a port.
func IsHostPort(s string) bool {
	host, port, err := net.SplitHostPort(s)
	return err == nil && host != "" && port != ""
}
