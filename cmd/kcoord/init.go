package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/term"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/setup"
)

type initCommand struct {
	Nodes []string `placeholder:"HOST" help:"The machines that get a sidecar, in the same order everywhere. The first three vote in the quorum, or the first five if there are that many. Run the command last on the first machine."`
	Join  bool     `help:"Add or replace a machine, and fail unless the quorum answers. --nodes then needs only this machine and some that run."`
	CA    string   `name:"ca" placeholder:"FILE" help:"PEM file with the authority of the brokers' certificates."`

	Account             string `placeholder:"NAME" help:"With SASL: the user of kcoord's account (default: kcoord)."`
	AccountPasswordFile string `placeholder:"FILE" help:"With SASL: file with the account's password. Without it, the first run asks."`
	AccountCertificate  string `placeholder:"FILE" help:"With mutual TLS: PEM file with the account's certificate and key."`

	Properties string `placeholder:"FILE" help:"The broker's settings (default: /etc/kafka/server.properties)."`
	Unit       string `placeholder:"NAME" help:"The broker's unit in systemd (default: kafka.service)."`
	cli.ChangeFlags

	QuorumPort int    `group:"Rarely needed:" placeholder:"PORT" help:"Port of the quorum, the same on all machines (default: 9096, unless the broker uses it)."`
	ClusterID  string `group:"Rarely needed:" placeholder:"ID" help:"Id of the quorum, the same on all machines (default: kcoord)."`

	BeforeBroker bool `hidden:""` // the broker's unit passes this flag before each start
}

// Help implements kong.HelpProvider.
func (*initCommand) Help() string {
	return "Run it with sudo, in a folder with node.pem and quorum-ca.pem. It writes kcoord's settings, and starts kcoord. The broker moves behind kcoord at its next start. " +
		"It neither edits server.properties nor restarts the broker. Run it again to continue after an error, or to install a renewed certificate. It remembers its flags."
}

// Run shows the plan, and applies it if the operator agrees.
func (c *initCommand) Run(ctx context.Context) error {
	machine, err := setup.ThisMachine(ctx)
	if err != nil {
		return err
	}
	if c.BeforeBroker {
		return setup.BeforeBroker(ctx, machine, os.Stdout)
	}
	plan, err := setup.Prepare(ctx, machine, setup.Options{
		Nodes: c.Nodes, Join: c.Join, Properties: c.Properties, Unit: c.Unit, CA: c.CA, QuorumPort: c.QuorumPort, ClusterID: c.ClusterID,
		Account: c.Account, AccountPasswordFile: c.AccountPasswordFile, AccountCertificate: c.AccountCertificate,
		AskPassword: func() (string, error) { return askPassword(ctx, int(os.Stdin.Fd())) },
	})
	if err != nil {
		return err
	}
	plan.Print(os.Stdout)
	if !plan.IsEmpty() {
		if isConfirmed, err := c.Confirm(ctx, &cli.AdminFlags{}, "set up this machine"); !isConfirmed {
			return err
		}
		if err := plan.Apply(ctx, os.Stdout); err != nil {
			return err
		}
	}
	plan.PrintNextSteps(os.Stdout)
	return nil
}

func askPassword(ctx context.Context, terminal int) (string, error) {
	state, err := term.GetState(terminal)
	if err != nil {
		return "", errors.New("there is no terminal: name a file with --account-password-file")
	}
	fmt.Fprint(os.Stderr, "Password of kcoord's account: ")
	defer fmt.Fprintln(os.Stderr)
	var password []byte
	read := make(chan error, 1)
	go func() {
		var err error
		password, err = term.ReadPassword(terminal)
		read <- err
	}()
	select {
	case err := <-read:
		return string(password), err
	case <-ctx.Done():
		return "", errors.Join(context.Cause(ctx), term.Restore(terminal, state))
	}
}
