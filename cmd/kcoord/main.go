// Command kcoord is a group and transaction coordinator for Apache Kafka that runs apart from the broker.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/backups"
	"github.com/kcoord/kcoord/cmd/internal/cli/groups"
	"github.com/kcoord/kcoord/cmd/internal/cli/guard"
	"github.com/kcoord/kcoord/cmd/internal/cli/logs"
	"github.com/kcoord/kcoord/cmd/internal/cli/offsets"
	"github.com/kcoord/kcoord/cmd/internal/cli/quorum"
	"github.com/kcoord/kcoord/cmd/internal/cli/status"
	"github.com/kcoord/kcoord/cmd/internal/cli/txns"
	"github.com/kcoord/kcoord/cmd/internal/cli/versions"
	"github.com/kcoord/kcoord/cmd/internal/server/logqueue"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// commands defines the commands and flags of the command line.
type commands struct {
	Watch     watchCommand              `cmd:"" help:"Record the history of the groups in any Kafka cluster. This gives you a web page and an undo for offsets. Watching changes nothing in the cluster."`
	Serve     serveCommand              `cmd:"" help:"Coordinate groups and transactions in front of a broker."`
	Init      initCommand               `cmd:"" help:"Set up a sidecar that takes the ports of this machine's broker. Shows the plan first."`
	Guard     guard.Command             `cmd:"" help:"Stop this machine's broker while its sidecar stays dead, frozen or cut off. kcoord init installs it as a service."`
	Dev       devCommand                `cmd:"" help:"Run kcoord with an embedded broker, for development."`
	Demo      demoCommand               `cmd:"" help:"Show each part of kcoord at work. It needs no Kafka."`
	Status    status.Command            `cmd:"" help:"Show how a running kcoord is doing. One screen says what needs attention, and which commands to run next."`
	Wait      status.WaitCommand        `cmd:"" help:"Wait until kcoord and the brokers have recovered from a restart. Run this before you restart the next machine."`
	Groups    groups.Command            `cmd:"" help:"List, describe, watch, move and delete groups."`
	Offsets   offsets.Command           `cmd:"" help:"List, change, import and export committed offsets."`
	Txns      txns.Command              `cmd:"" help:"List, explain, move and abort transactions."`
	Clients   clientsCommand            `cmd:"" help:"List connected clients and old clients."`
	Quorum    quorum.Command            `cmd:"" help:"Describe a quorum, change its voters or its leader, or recover it."`
	Storage   quorum.StorageCommand     `cmd:"" help:"Format a data folder for a quorum."`
	Backup    backups.Command           `cmd:"" help:"Save, verify and restore backups."`
	Downgrade versions.DowngradeCommand `cmd:"" help:"Downgrade kcoord's own records, or check a rollback of Kafka."`
	Upgrade   versions.UpgradeCommand   `cmd:"" help:"Upgrade kcoord's own records. Shows the plan first."`
	Check     checkCommand              `cmd:"" help:"Check a broker's settings and kcoord's rights. Run this before the first start."`
	Rights    rightsCommand             `cmd:"" help:"Print the commands that grant kcoord's account its rights."`
	Config    configCommand             `cmd:"" help:"Explain and reload the settings of kcoord."`
	Token     tokenCommand              `cmd:"" help:"Create tokens for the admin API."`
	Record    recordCommand             `cmd:"" help:"List and decode Kafka's coordinator records."`
	Log       logs.Command              `cmd:"" help:"Print and check the segments of a Kafka broker."`
	Versions  versions.ListCommand      `cmd:"" help:"List Kafka's metadata versions and what each one changed."`
	Version   versionCommand            `cmd:"" help:"Print the version of kcoord."`

	PlaceTopics placeTopicsCommand `cmd:"" help:"Move __consumer_offsets and __transaction_state to the brokers that have a sidecar, or back."`

	Help        helpCommand       `cmd:"" help:"List the common commands, or show the flags of one command. With --all, list all commands."`
	Completion  completionCommand `cmd:"" help:"Print a script that turns on completion in a shell."`
	ShowVersion kong.VersionFlag  `name:"version" help:"Print the version of kcoord."`

	PercentEncoded cli.PercentEncoded `hidden:""`
}

func main() {
	syscall.Umask(0o077) // any file that kcoord writes may contain names and offsets that Kafka's ACLs hide
	os.Exit(run(os.Args[1:]))
}

func newParser() *kong.Kong {
	options := append(slices.Concat(argumentTypes, helpOptions), kong.Name("kcoord"), kong.PostBuild(addAliases),
		kong.Vars{"admin": cli.InstalledAdmin(), "version": versionText()})
	return kong.Must(&commands{}, options...)
}

func run(args []string) int {
	parser := newParser()
	if line, ok := os.LookupEnv("COMP_LINE"); ok { // set by the scripts of kcoord completion
		for _, word := range complete(parser.Model.Node, line) {
			fmt.Println(word)
		}
		return 0
	}
	call, err := parse(parser, args)
	if err != nil {
		return cli.PrintError(err)
	}
	// A second signal does not end the demo, because the demo must always clean up. That takes about a second.
	ctx, stop := signalContext(call.Selected().Name != "demo")
	defer stop()
	call.BindTo(ctx, (*context.Context)(nil))
	warnOfPatterns(call)
	err = call.Run()
	if command := call.Command(); err != nil && (command == "serve" || command == "dev" || command == "watch") {
		return printServerError(err)
	}
	if err != nil {
		_, _ = call.Call(func(a *cli.AdminFlags) { err = a.SuggestGroups(ctx, err) }) // fails if the command lacks these flags
	}
	return cli.PrintError(err)
}

// printServerError is like cli.PrintError, but a stalled reader of the log cannot keep the server from exiting.
func printServerError(err error) int {
	logqueue.PrintLast(func() { cli.PrintError(err) })
	if usererror.Is(err) {
		return cli.ExitUserError
	}
	return cli.ExitFailure
}

// signalContext returns a context that is canceled by the first interrupt or SIGTERM. If secondExits is set, a second
// signal ends the process immediately.
func signalContext(secondExits bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		s := <-signals
		cancel(interrupted{s})
		if !secondExits {
			return
		}
		s = secondSignal(signals)
		logqueue.PrintLast(func() { fmt.Fprintf(os.Stderr, "kcoord: received a second signal (%v): exiting immediately\n", s) })
		os.Exit(cli.ExitFailure)
	}()
	return ctx, func() { signal.Stop(signals); cancel(nil) }
}

// secondSignal waits until the user repeats a signal. Tools such as timeout(1) send each signal twice: to the process,
// and to its process group.
func secondSignal(signals <-chan os.Signal) os.Signal {
	const repeated = 500 * time.Millisecond
	for first := time.Now(); ; {
		if s := <-signals; time.Since(first) > repeated {
			return s
		}
	}
}

// interrupted is the reason why a context was canceled: the process received this signal.
type interrupted struct{ os.Signal }

func (i interrupted) Error() string { return "interrupted (" + i.Signal.String() + ")" }

// untilHangup returns a context that also ends when the terminal closes, unless the command runs under nohup.
func untilHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}
