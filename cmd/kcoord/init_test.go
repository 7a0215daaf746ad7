package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creack/pty"
)

func TestAskPassword(t *testing.T) {
	keyboard, terminal, err := pty.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	defer keyboard.Close()
	keyboard.WriteString("two words\n")
	if got, err := askPassword(t.Context(), int(terminal.Fd())); got != "two words" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := askPassword(t.Context(), -1); !strings.Contains(fmt.Sprint(err), "--account-password-file") {
		t.Errorf("without a terminal: %v", err)
	}
}
