package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/mattn/go-isatty"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// callsAdmin reports whether a command calls the admin API. Some commands only inherit its flags from their family.
func callsAdmin(n *kong.Node) bool {
	f := findFlag(n, "--admin")
	isOffline := slices.Contains([]string{"downgrade restore", "quorum recover"}, commandName(n))
	return f != nil && slices.Contains(f.Envs, "KCOORD_ADMIN") && !isOffline
}

// commandName returns the words with which a command begins.
func commandName(n *kong.Node) string {
	switch {
	case n.Parent == nil:
		return ""
	case n.Parent.DefaultCmd == n && n.Parent.Name == "downgrade":
		return "downgrade --to 3"
	case n.Hidden:
		return commandName(n.Parent)
	}
	return strings.TrimSpace(commandName(n.Parent) + " " + n.Name)
}

// adminCommands returns the names of the commands that call the admin API.
func adminCommands(app *kong.Node) (names []string) {
	for _, n := range app.Leaves(true) {
		if callsAdmin(n) {
			names = append(names, commandName(n))
		}
	}
	return names
}

func TestAdviceKnowsAllCommands(t *testing.T) {
	for _, n := range newParser().Model.Leaves(true) {
		command := "kcoord " + commandName(n)
		if hasFlags := cli.AddFlags(command, "--tls") != command; hasFlags != callsAdmin(n) {
			t.Errorf("%s: gets the flags of the admin API: %t", command, hasFlags)
		}
	}
}

// mainOfScripts is kcoord as the scripts run it. It checks that each printed command works when it is pasted. For that, it turns
// KCOORD_ADMIN into the flag --admin, which the printed commands then need too. It removes that flag from the output again, so the
// scripts see the same output as with the variable.
func mainOfScripts() {
	app, args, address := newParser().Model.Node, os.Args[1:], os.Getenv("KCOORD_ADMIN")
	line := splitCommandLine(app, args)
	isExcepted := regexp.MustCompile(`--admin|--config|--tls|--help| -h\b|json|yaml|^status|^backup save| -- `).MatchString // status fits its flags to the screen
	if address == "" || !callsAdmin(line.command) || line.lacksCommand() || isExcepted(strings.Join(args, " ")) || isatty.IsTerminal(os.Stdout.Fd()) {
		main()
	}
	if _, err := parse(newParser(), args); err != nil { // an unreadable command line has no flags
		main()
	}
	command := regexp.MustCompile(`kcoord (` + strings.Join(adminCommands(app), "|") + `)\b`)
	var copying sync.WaitGroup
	checked := func(to *os.File) *os.File {
		from, pipe, err := os.Pipe()
		if err != nil {
			panic(err)
		}
		copying.Go(func() { copyWithout(" --admin "+address, command, to, from) })
		return pipe
	}
	stdout, _ := os.Stdout.Stat()
	stderr, _ := os.Stderr.Stat()
	os.Stdout = checked(os.Stdout)
	if os.SameFile(stdout, stderr) { // keep the order of the lines
		os.Stderr = os.Stdout
	} else {
		os.Stderr = checked(os.Stderr)
	}
	syscall.Umask(0o077)
	_ = os.Unsetenv("KCOORD_ADMIN")
	code := run(append(args, "--admin", address))
	_ = errors.Join(os.Stdout.Close(), os.Stderr.Close())
	copying.Wait()
	os.Exit(code)
}

// copyWithout copies output, and removes a flag from it. It reports each line in which a command lacks the flag.
func copyWithout(flag string, command *regexp.Regexp, to io.Writer, from io.Reader) {
	for lines := bufio.NewReader(from); ; {
		text, err := lines.ReadString('\n')
		if len(command.FindAllString(text, -1)) > strings.Count(text, flag) {
			_ = os.WriteFile(os.Getenv("UNPASTABLE"), fmt.Appendf(nil, "%s: %s", os.Args[1:], text), 0o600)
		}
		if !strings.Contains(text, "start it with"+flag) { // that is the flag of a server
			text = strings.ReplaceAll(text, flag, "")
		}
		_, _ = io.WriteString(to, text)
		if err != nil {
			return
		}
	}
}

// expectPastable fails a script at its end if mainOfScripts has seen a command without its flags.
func expectPastable(t *testing.T, env *testscript.Env) {
	file := env.WorkDir + "/.unpastable"
	env.Setenv("UNPASTABLE", file)
	env.Defer(func() {
		if text, err := os.ReadFile(file); err == nil {
			t.Errorf("a printed command lacks --admin in the output of %s", text)
		}
	})
}
