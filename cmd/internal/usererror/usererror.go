package usererror

import (
	"errors"
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/internal/text/table"
)

type marked struct{ error }

func (m marked) Unwrap() error { return m.error }

// Mark returns err as an error that the user can fix.
func Mark(err error) error { return marked{err} }

// Errorf formats an error that the user can fix.
func Errorf(format string, args ...any) error { return marked{fmt.Errorf(format, args...)} }

// Is reports whether the user can fix an error.
func Is(err error) bool { return errors.As(err, &marked{}) }

// OneLine returns an error's text without line breaks and terminal sequences.
func OneLine(err error) string { return table.Plain(strings.Join(strings.Fields(err.Error()), " ")) }
