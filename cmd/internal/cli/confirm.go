package cli

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/mattn/go-isatty"
)

// ChangeFlags are the flags of all commands that change something. Such a command first prints its plan, and makes the
// change only if Confirm returns true.
type ChangeFlags struct {
	Yes    bool `xor:"change" help:"Make the change without asking. Scripts need this flag."`
	DryRun bool `xor:"change" help:"Only show the plan."`
}

const needsYes = "Nothing was changed. To %s, add --yes.\n"

// Confirm reports whether to make a change after its plan was printed. On a terminal it asks the user. The last argument is the
// text of the question, for example "delete 2 groups".
func (f *ChangeFlags) Confirm(ctx context.Context, a *AdminFlags, change string) (bool, error) {
	switch {
	case f.Yes:
		return true, nil
	case f.DryRun:
		return false, a.PrintNote("Nothing was changed.")
	case a.IsData():
		_, err := fmt.Fprintf(os.Stderr, needsYes, change)
		return false, err
	case !isatty.IsTerminal(os.Stdin.Fd()):
		_, err := fmt.Printf(needsYes, change)
		return false, err
	}
	fmt.Fprintf(os.Stderr, "%s%s? [y/N] ", strings.ToUpper(change[:1]), change[1:])
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(os.Stdin).ReadString('\n') // at the end of the input the answer is empty, which means no
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case text := <-answer:
		if text == "y" || text == "yes" {
			return true, nil
		}
		return false, a.PrintNote("Nothing was changed.")
	case <-ctx.Done():
		fmt.Fprintln(os.Stderr)
		return false, fmt.Errorf("nothing was changed: %w", context.Cause(ctx))
	}
}
