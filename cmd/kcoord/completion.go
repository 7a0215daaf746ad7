package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

type completionCommand struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"Shell: bash, zsh or fish."`
}

// Help returns how to use the command.
func (completionCommand) Help() string {
	return `Add one of these lines to the startup file of your shell:

  source <(kcoord completion bash)    # ~/.bashrc
  source <(kcoord completion zsh)     # ~/.zshrc, after compinit
  kcoord completion fish | source     # ~/.config/fish/config.fish`
}

// completionScripts make the shells run kcoord with the environment variable COMP_LINE.
var completionScripts = map[string]string{
	"bash": `complete -o default -C kcoord kcoord
`,
	"zsh": `autoload -U +X bashcompinit && bashcompinit
complete -o default -C kcoord kcoord
`,
	"fish": `function __complete_kcoord
    set -l words (COMP_LINE=(commandline -cp) kcoord)
    if set -q words[1]
        printf '%s\n' $words
    else
        __fish_complete_path (commandline -ct)
    end
end
complete -c kcoord -f -a '(__complete_kcoord)'
`,
}

// Run prints a script that turns on completion in a shell.
func (c completionCommand) Run() error {
	_, err := fmt.Print(completionScripts[c.Shell])
	return err
}

// complete returns the words that can come next in a command line: commands, flags, their values, groups and
// transactional ids.
func complete(app *kong.Node, line string) []string {
	words := strings.Fields(line)
	last := ""
	if len(words) > 0 && !strings.HasSuffix(line, " ") {
		last = words[len(words)-1]
		words = words[:len(words)-1]
	}
	node, flag, positional := app, (*kong.Flag)(nil), 0
	for _, word := range words[min(1, len(words)):] {
		child := slices.IndexFunc(node.Children, func(n *kong.Node) bool { return n.Name == word || slices.Contains(n.Aliases, word) })
		switch {
		case flag != nil: // the word is the value of the flag
			flag = nil
		case strings.HasPrefix(word, "-"):
			if flag = findFlag(node, word); flag != nil && flag.IsBool() {
				flag = nil
			}
		case node == app && word == "help": // its arguments are commands
		case child >= 0:
			node = node.Children[child]
		default:
			positional++
		}
	}
	found := candidates(node, flag, positional, last, words)
	return slices.DeleteFunc(found, func(s string) bool { return s == "" || !strings.HasPrefix(s, last) })
}

func candidates(node *kong.Node, flag *kong.Flag, positional int, last string, words []string) (found []string) {
	switch {
	case flag != nil && flag.Enum != "":
		return flag.EnumSlice()
	case flag != nil:
		return nil
	case strings.HasPrefix(last, "-"):
		for _, f := range allFlags(node) {
			found = append(found, "--"+f.Name)
		}
		return found
	}
	for _, child := range node.Children {
		if !child.Hidden {
			found = append(found, child.Name)
		}
	}
	if len(node.Positional) == 0 {
		return found
	}
	argument := node.Positional[min(positional, len(node.Positional)-1)]
	switch {
	case positional >= len(node.Positional) && !argument.IsCumulative():
		return nil
	case argument.Enum != "":
		return argument.EnumSlice()
	case node.Path() == "groups restore":
		return storedNames("deleted group", words)
	}
	return storedNames(argument.Name, words)
}

// storedNames returns the groups or transactional ids that can complete an argument. It asks the running kcoord, and returns
// nothing if that does not respond quickly.
func storedNames(argument string, words []string) (names []string) {
	var flags []string
	for _, flag := range []string{"--admin", "--config"} {
		if i := slices.Index(words, flag); i >= 0 && i+1 < len(words) {
			flags = append(flags, flag, words[i+1])
		}
	}
	var a cli.AdminFlags
	if _, err := kong.Must(&a, kong.Vars{"admin": cli.InstalledAdmin()}).Parse(flags); err != nil { // also reads the environment
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	_ = a.CallAPI(ctx, func(ctx context.Context, api cli.API) error { // ignore the error, because tab completion cannot show it
		switch argument {
		case "group":
			resp, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{})
			for _, g := range resp.GetGroups() {
				names = append(names, g.GetGroup())
			}
			return err
		case "deleted group":
			resp, err := api.ListDeletedGroups(ctx, &adminpb.ListDeletedGroupsRequest{})
			for _, g := range resp.GetGroups() {
				names = append(names, g.GetGroup())
			}
			return err
		case "id":
			resp, err := api.ListTransactions(ctx, &adminpb.ListTransactionsRequest{})
			for _, t := range resp.GetTransactions() {
				names = append(names, t.GetTransactionalId())
			}
			return err
		}
		return nil
	})
	// Leave out names that kcoord would take for a flag, or that a shell would split or interpret.
	return slices.DeleteFunc(names, func(s string) bool {
		return strings.HasPrefix(s, "-") || strings.ContainsFunc(s, func(r rune) bool {
			return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:@+", r)
		})
	})
}

// allFlags returns the flags of a command, of its parents and of its default subcommand.
func allFlags(node *kong.Node) []*kong.Flag {
	if node.DefaultCmd != nil {
		node = node.DefaultCmd
	}
	return slices.Concat(node.AllFlags(true)...)
}

func findFlag(node *kong.Node, word string) *kong.Flag {
	for _, f := range allFlags(node) {
		isAlias := slices.ContainsFunc(f.Aliases, func(alias string) bool { return word == "--"+alias })
		if word == "--"+f.Name || isAlias || f.Short != 0 && word == "-"+string(f.Short) {
			return f
		}
	}
	return nil
}
