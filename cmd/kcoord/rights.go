package main

import (
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/cli/check"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

type rightsCommand struct {
	Principal string   `default:"User:kcoord" placeholder:"PRINCIPAL" help:"kcoord's account, as ACLs name it. Default: ${default}."`
	Remove    bool     `help:"Print the commands that revoke the rights."`
	Flags     []string `arg:"" placeholder:"FLAG" help:"Flags for kafka-acls.sh, after \"--\", such as --bootstrap-server and --command-config."`
}

// Help implements kong.HelpProvider.
func (*rightsCommand) Help() string {
	return "If the brokers have allow.everyone.if.no.acl.found=true, these ACLs lock out the clients that have none. Use the commands that kcoord check prints instead."
}

// Run prints the commands. It changes nothing.
func (r *rightsCommand) Run() error {
	if kind, name, _ := strings.Cut(r.Principal, ":"); kind == "" || name == "" || name == "*" {
		return usererror.Errorf("--principal %q does not name one account: use the form User:NAME", r.Principal)
	}
	_, err := fmt.Println(strings.Join(check.RightsCommands(r.Principal, r.Remove, r.Flags), "\n"))
	return err
}
