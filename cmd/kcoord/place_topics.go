package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/check"
	"github.com/kcoord/kcoord/cmd/internal/cli/placement"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
)

// placeTopicsCommand has the flags of the command that places the coordinators' topics. The command reads the same settings as
// a sidecar.
type placeTopicsCommand struct {
	Config     string   `placeholder:"FILE" help:"File with the settings of this machine's sidecar, in YAML (default: /etc/kcoord/kcoord.yaml)."`
	Properties string   `placeholder:"FILE" help:"File with its settings in Kafka's format."`
	Set        []string `sep:"none" placeholder:"KEY=VALUE" help:"Set any of its settings. May be repeated."`

	Back            bool   `help:"Move the topics back to the brokers without a sidecar. First give back all groups and transactional ids."`
	CommandConfig   string `placeholder:"FILE" help:"Properties file of a Kafka client, with an operator's SASL and TLS settings (default: kcoord's account)."`
	BootstrapServer string `placeholder:"HOST:PORT" help:"Addresses of the brokers (default: the listener of kcoord's account, then the file's bootstrap.servers)."`
	cli.ChangeFlags
}

// Run prints the plan, and applies it.
func (p *placeTopicsCommand) Run(ctx context.Context) error {
	ctx, stop := untilHangup(ctx) // the command may lift the brokers' cordon (cordoned.log.dirs), and must restore it even if the terminal closes
	defer stop()
	flags := cli.ServerFlags{Config: p.Config, Properties: p.Properties, Set: p.Set}
	sidecar, err := flags.Load(nil)
	if err == nil && sidecar.Upstream == "" && p.Config == "" && isInstalled() {
		flags.Config = installedSettings
		sidecar, err = flags.Load(nil)
	}
	if err != nil {
		return err
	}
	if sidecar.Upstream == "" {
		return usererror.Errorf("name the settings of this machine's sidecar with --config FILE")
	}
	site, err := check.OpenSite(ctx, sidecar)
	if err != nil {
		return err
	}
	defer site.Close()
	if err := p.logIn(ctx, site); err != nil {
		return err
	}
	goal, err := p.goal(ctx, site, cli.AdminOf(sidecar))
	if err != nil {
		return cli.Refuse(err)
	}
	plan, err := placement.NewPlan(ctx, site.Client(), goal)
	if err != nil {
		return withNeededRights(err)
	}
	kind := "with"
	if p.Back {
		kind = "without"
	}
	where := fmt.Sprintf("the brokers %s a sidecar (%s)", kind, formatBrokers(goal.Brokers))
	if plan.IsEmpty() {
		fmt.Printf("The topics are already on %s. Nothing was changed.\n", where)
		return nil
	}
	if err := printPlacement(plan, where); err != nil {
		return err
	}
	if isConfirmed, err := p.Confirm(ctx, &cli.AdminFlags{}, "place the topics"); !isConfirmed {
		return err
	}
	if err := p.checkNoNewNames(ctx, cli.AdminOf(sidecar)); err != nil {
		return cli.Refuse(err)
	}
	progress := cli.NewProgress()
	err = plan.Apply(ctx, site.Client(), func(placed, total int) {
		progress.Begin(fmt.Sprintf("%d of %d partitions are in place", placed, total), int64(total))
		progress.Add(int64(placed))
	})
	progress.Clear()
	if err != nil {
		return fmt.Errorf("%w; to finish the plan, run this command again", withNeededRights(err))
	}
	fmt.Printf("The topics are on %s.\n", where)
	return p.checkNoNewNames(ctx, cli.AdminOf(sidecar))
}

// logIn replaces kcoord's account with the operator's, if the flags name one.
func (p *placeTopicsCommand) logIn(ctx context.Context, site *check.Site) error {
	if p.CommandConfig == "" && p.BootstrapServer == "" {
		return nil
	}
	operator, err := cli.ReadBrokers(p.BootstrapServer, p.CommandConfig)
	if err != nil {
		return err
	}
	if p.BootstrapServer == "" { // try the addresses from --command-config last, because they may be those of sidecars
		operator.Addresses = append([]string{site.Address()}, operator.Addresses...)
	}
	conn, err := operator.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return site.UseAccount(conn, operator.Account)
}

func (p *placeTopicsCommand) goal(ctx context.Context, site *check.Site, admin *cli.AdminFlags) (goal placement.Goal, err error) {
	if !p.Back {
		return site.WithSidecars(ctx)
	}
	if admin.Admin == "" {
		return goal, errors.New("--back must ask kcoord whether it still owns groups: set admin in the sidecar's settings, and restart it")
	}
	err = admin.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		warnings, err := checkOwnsNothing(ctx, api)
		if err != nil {
			return err
		}
		cli.PrintWarnings(warnings)
		status, err := cli.Call(ctx, api.DescribeStatus, &adminpb.DescribeStatusRequest{})
		if err != nil {
			return err
		}
		goal, err = site.WithoutSidecars(status)
		return err
	})
	return goal, err
}

// checkNoNewNames checks again that kcoord owns no groups or transactional ids. It does so only with the flag --back. A node that
// has not reloaded its settings may have taken over new groups or ids after the first check.
func (p *placeTopicsCommand) checkNoNewNames(ctx context.Context, admin *cli.AdminFlags) error {
	if !p.Back {
		return nil
	}
	return admin.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		if _, err := checkOwnsNothing(ctx, api); err != nil {
			return fmt.Errorf("%w; first run kcoord config reload for each node, so that it leaves new names to the brokers", err)
		}
		return nil
	})
}

// checkOwnsNothing fails if kcoord still coordinates groups or transactional ids. After place-topics --back, a broker without a
// sidecar would become their coordinator. That broker would have only an older copy of the offsets, and none of kcoord's
// transactions.
func checkOwnsNothing(ctx context.Context, api cli.API) (warnings []string, err error) {
	groups, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{Broker: true})
	if err != nil {
		return nil, err
	}
	if owned := groups.GetGroups(); len(owned) > 0 {
		return nil, fmt.Errorf("kcoord still owns %s, such as %q: run kcoord groups give-back '.*'", table.Count(int64(len(owned)), "group"), owned[0].GetGroup())
	}
	if deleted := groups.GetDeletedGroups(); len(deleted) > 0 {
		return nil, fmt.Errorf("the brokers still have copies of deleted groups, such as %q: run kcoord groups give-back '.*'", deleted[0])
	}
	txns, err := cli.Call(ctx, api.ListTransactions, &adminpb.ListTransactionsRequest{})
	if err != nil {
		return nil, err
	}
	listed := txns.GetTransactions()
	for _, t := range listed {
		if t.GetOwner() != "broker" {
			return nil, fmt.Errorf("kcoord still owns transactional ids, such as %q: run kcoord txns give-back '.*'", t.GetTransactionalId())
		}
	}
	if len(listed) > 0 { // only warn, because kcoord cannot tell whether the producers of these ids will run again
		warnings = append(warnings, fmt.Sprintf("the producers of %s, such as %q, still need kcoord: if they run, first let them commit, or restart them",
			table.Count(int64(len(listed)), "transactional id"), listed[0].GetTransactionalId()))
	}
	return warnings, nil
}

func withNeededRights(err error) error {
	if errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("%w: use --command-config FILE with an account that has Alter and AlterConfigs on the cluster, and Create, Describe and AlterConfigs on both topics", err)
	}
	return err
}

func printPlacement(plan placement.Plan, where string) error {
	fmt.Printf("Place the topics on %s:\n\n", where)
	rows := table.New("TOPIC", "PARTITIONS", "REPLICAS", "MIN.INSYNC.REPLICAS")
	for _, t := range plan.Topics {
		partitions := fmt.Sprintf("move %d of %d", len(t.Moving), len(t.Replicas))
		if t.IsNew() {
			partitions = fmt.Sprint("create ", len(t.Replicas))
		}
		rows.Row(t.Name, partitions, formatChange(t.OldFactor, t.Factor), formatChange(t.OldMinISR, t.MinISR))
	}
	if err := rows.Print(os.Stdout, table.StyleFor(os.Stdout)); err != nil {
		return err
	}
	fmt.Println()
	if len(plan.Uncordon) > 0 {
		fmt.Printf("The cordon of some brokers (%s) will be lifted until Kafka has accepted the replicas.\n", formatBrokers(plan.Uncordon))
	}
	if len(plan.Cordon) > 0 {
		fmt.Printf("Some brokers (%s) will be cordoned, so that they get no other partitions.\n", formatBrokers(plan.Cordon))
	}
	if slices.ContainsFunc(plan.Topics, func(t placement.Topic) bool { return t.Factor < t.OldFactor }) {
		fmt.Println("The number of replicas shrinks, unless you first add brokers.")
	}
	if slices.ContainsFunc(plan.Topics, func(t placement.Topic) bool { return t.Moving != nil && !t.IsNew() }) {
		fmt.Println("Groups and transactions pause briefly when their partition gets a new leader.")
	}
	return nil
}

func formatChange(from, to int) string {
	if from == 0 || from == to {
		return strconv.Itoa(to)
	}
	return fmt.Sprintf("from %d to %d", from, to)
}

func formatBrokers(ids []int32) string {
	return table.List(ids, len(ids), len(ids), func(id int32) string { return strconv.Itoa(int(id)) })
}
