package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/mattn/go-isatty"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/check"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

type rightsCommand struct {
	Principal string   `default:"User:kcoord" placeholder:"PRINCIPAL" help:"kcoord's account, as ACLs name it. Default: ${default}."`
	Remove    bool     `help:"Print the commands that revoke the rights."`
	Force     bool     `help:"Do not ask a broker. Use this only if allow.everyone.if.no.acl.found is false or not set."`
	Flags     []string `arg:"" placeholder:"FLAG" help:"Flags for kafka-acls.sh, after \"--\", such as --bootstrap-server and --command-config."`
}

// Help implements kong.HelpProvider.
func (*rightsCommand) Help() string {
	return "With allow.everyone.if.no.acl.found=true, these ACLs would lock out the clients that have none. " +
		"So the command first logs in with the flags for kafka-acls.sh, and fails unless the broker rules that out."
}

// Run prints the commands. It changes nothing.
func (r *rightsCommand) Run(ctx context.Context) error {
	if kind, name, _ := strings.Cut(r.Principal, ":"); kind == "" || name == "" || name == "*" {
		return usererror.Errorf("--principal %q does not name one account: use the form User:NAME", r.Principal)
	}
	if !r.Remove && !r.Force {
		if err := r.ruleOutLockOut(ctx); err != nil {
			if !isatty.IsTerminal(os.Stdout.Fd()) {
				fmt.Println("false") // a pipe has the exit code of the shell that reads the commands
			}
			if errors.Is(err, check.ErrLockOut) {
				return usererror.Errorf("%w: if the setting is false, add --force; otherwise make the account a super user, or use the commands that kcoord check prints", err)
			}
			return usererror.Errorf("cannot tell whether the ACLs would lock applications out: %w; if allow.everyone.if.no.acl.found is false or not set, add --force", err)
		}
	}
	_, err := fmt.Println(strings.Join(check.RightsCommands(r.Principal, r.Remove, r.Flags), "\n"))
	return err
}

func (r *rightsCommand) ruleOutLockOut(ctx context.Context) error {
	servers := r.toolFlag("bootstrap-server")
	if servers == "" {
		return errors.New("the flags for kafka-acls.sh have no --bootstrap-server")
	}
	brokers, err := cli.ReadBrokers(servers, r.toolFlag("command-config"))
	if err != nil {
		return err
	}
	conn, err := brokers.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return check.RuleOutLockOut(conn, conn.Metadata.Brokers)
}

// toolFlag returns the value of a flag for kafka-acls.sh, or "".
func (r *rightsCommand) toolFlag(name string) string {
	for i, flag := range r.Flags {
		if value, ok := strings.CutPrefix(flag, "--"+name+"="); ok {
			return value
		}
		if flag == "--"+name && i+1 < len(r.Flags) {
			return r.Flags[i+1]
		}
	}
	return ""
}
