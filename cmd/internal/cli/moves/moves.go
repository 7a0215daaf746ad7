// Package moves implements the commands take and give-back of kcoord groups and kcoord txns. They move groups or transactional
// ids from the broker to kcoord, and back.
package moves

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/text/table"
)

// Kind is what a command moves: groups or transactional ids.
type Kind interface {
	noun() string
	setting() string // the setting that leaves new names to the broker
	// list returns the matching groups or transactional ids of both kcoord and the broker. The result brokerUnknown says why the
	// broker's part may be incomplete.
	list(ctx context.Context, api cli.API, pattern string, warn func(string)) (names []string, brokerUnknown string, err error)
	request(to string, names []string) *adminpb.MovesRequest
	requestNew(to string) *adminpb.MovesRequest
	columns() []string
	row(r *adminpb.MoveReport) []string
}

// Flags are the arguments of the commands that select groups or transactional ids by patterns.
type Flags struct {
	Patterns []string `arg:"" name:"pattern" sep:"none" help:"Names, or regular expressions (RE2) that must match the whole name, for example 'orders-.*'. The pattern '.*' also selects all names that clients create from now on."`
	cli.ChangeFlags
}

// Take moves groups from the broker to kcoord.
type Take struct {
	Flags
	Force bool `help:"Also take groups whose transactional commits may name no group member. kcoord refuses such commits, which ends some applications. Also take groups without members if kcoord cannot read __consumer_offsets."`
}

// Run prints the plan and applies it.
func (t *Take) Run(ctx context.Context, a *cli.AdminFlags) error {
	return (&move{Flags: t.Flags, admin: a, kind: Groups{t.Force}, to: admin.OwnerKcoord, owner: "kcoord"}).run(ctx)
}

// GiveBack moves groups from kcoord to the broker.
type GiveBack struct {
	Flags
	Force bool `help:"Has no effect. A group with refused commits needs kcoord groups cure first."`
}

// Run prints the plan and applies it.
func (g *GiveBack) Run(ctx context.Context, a *cli.AdminFlags) error {
	return (&move{Flags: g.Flags, admin: a, kind: Groups{}, to: admin.OwnerBroker, owner: "the broker"}).run(ctx)
}

// TxnFlags are the arguments of the commands that move transactional ids.
type TxnFlags struct {
	Flags
	Now bool `help:"Do not wait for the producers. Each running producer then aborts one transaction. Exactly-once source tasks of Connect fail, and Kafka Streams can fail with transaction version 1."`
}

// TakeTxns is Take for transactional ids.
type TakeTxns struct{ TxnFlags }

// Run prints the plan and applies it.
func (t *TakeTxns) Run(ctx context.Context, a *cli.AdminFlags) error {
	return (&move{Flags: t.Flags, admin: a, kind: Txns{t.Now}, to: admin.OwnerKcoord, owner: "kcoord"}).run(ctx)
}

// GiveBackTxns is GiveBack for transactional ids.
type GiveBackTxns struct{ TxnFlags }

// Run prints the plan and applies it.
func (g *GiveBackTxns) Run(ctx context.Context, a *cli.AdminFlags) error {
	return (&move{Flags: g.Flags, admin: a, kind: Txns{g.Now}, to: admin.OwnerBroker, owner: "the broker"}).run(ctx)
}

// move is one run of a command.
type move struct {
	Flags
	admin *cli.AdminFlags
	kind  Kind
	to    string // the new owner, as requests name it
	owner string // the new owner, as messages to the user name it

	selector *cli.Selector
	warned   []string
}

// warn prints a warning once, although a command may list the names twice.
func (m *move) warn(text string) {
	if !slices.Contains(m.warned, text) {
		m.warned = append(m.warned, text)
		cli.PrintWarnings([]string{text})
	}
}

func (m *move) run(ctx context.Context) error {
	return m.admin.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		plan, err := m.plan(ctx, api)
		if err != nil {
			return err
		}
		if err := m.printPlan(plan); err != nil {
			return err
		}
		action := m.action(plan)
		if action == "" {
			return m.refusal(plan)
		}
		if ok, err := m.Confirm(ctx, m.admin, action); !ok {
			return cli.JoinErrors([]error{err, m.refusal(plan)})
		}
		if has(plan.GetNewNames(), coordinator.MovePlanned) {
			if err := m.applyNewNames(ctx, api, plan); err != nil {
				return err
			}
		}
		results, err := m.apply(ctx, api, plan)
		if err != nil {
			return err
		}
		plan.Moves = append(plan.Moves, results...)
		return m.refusal(plan)
	})
}

// action describes the plan in a few words, for the question that asks the operator to confirm it. It returns "" if the plan
// changes nothing.
func (m *move) action(plan *adminpb.MovesResponse) string {
	var parts []string
	if has(plan.GetNewNames(), coordinator.MovePlanned) {
		parts = append(parts, "hand "+m.newNames()+" to "+m.owner)
	}
	planned := withStatus(plan.GetMoves(), coordinator.MovePlanned)
	cancelled, staying := countCancelled(planned), countStaying(planned)
	if moved := len(planned) - cancelled - staying; moved > 0 {
		parts = append(parts, "move "+m.count(moved)+" to "+m.owner)
	}
	if staying > 0 {
		parts = append(parts, m.checkVerb()+" the member check of "+m.count(staying))
	}
	if cancelled > 0 {
		parts = append(parts, "cancel "+table.Count(int64(cancelled), "waiting move"))
	}
	return strings.Join(parts, " and ")
}

// summary counts the results.
func (m *move) summary(results []*adminpb.MoveReport) string {
	var sentences []string
	cancelled := countCancelled(results)
	staying := countStaying(withStatus(results, coordinator.MoveUnchanged))
	if cancelled+staying == 0 || cancelled+staying < len(results) {
		sentences = append(sentences, fmt.Sprintf("Moved %s to %s.", m.count(len(withStatus(results, coordinator.MoveDone))), m.owner))
	}
	if staying > 0 {
		sentences = append(sentences, fmt.Sprintf("Changed the member check of %s.", m.count(staying)))
	}
	if cancelled > 0 {
		sentences = append(sentences, fmt.Sprintf("Cancelled %s.", table.Count(int64(cancelled), "waiting move")))
	}
	if waiting := len(withStatus(results, coordinator.MoveWaiting)); waiting > 0 {
		sentences = append(sentences, fmt.Sprintf("Still waiting: %s. See kcoord txns list. If a producer has stopped, run the command for that id with --now. "+
			"If it has stopped for good, run kcoord txns retire PATTERN.", m.count(waiting)))
	}
	return strings.Join(sentences, " ")
}

// checkVerb returns "start" or "end", for messages about streams groups. Such a group always stays at the broker. The command
// only starts or ends kcoord's check that the group's transactional commits name a member.
func (m *move) checkVerb() string {
	if m.to == admin.OwnerKcoord {
		return "start"
	}
	return "end"
}

func countStaying(reports []*adminpb.MoveReport) (n int) {
	for _, r := range reports {
		if r.GetStays() {
			n++
		}
	}
	return n
}

func countCancelled(reports []*adminpb.MoveReport) (n int) {
	for _, r := range reports {
		if r.GetCancels() {
			n++
		}
	}
	return n
}

// plan returns a report for each group or transactional id that matches a pattern. The pattern for all names also selects the new
// ones.
func (m *move) plan(ctx context.Context, api cli.API) (plan *adminpb.MovesResponse, err error) {
	if m.selector, err = cli.NewSelector(m.Patterns); err != nil {
		return nil, err
	}
	plan = &adminpb.MovesResponse{}
	plan.Moves, err = m.planNames(ctx, api, nil)
	if err == nil && m.selector.SelectsAll() {
		plan.NewNames, err = m.planNewNames(ctx, api)
	}
	switch _, isUnlisted := errors.AsType[unlistedError](err); {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("nothing was changed: %w", context.Cause(ctx))
	case isUnlisted:
		return nil, fmt.Errorf("nothing was changed, because %w", err)
	}
	return plan, err
}

// unlistedError means that the broker has not listed all its names.
type unlistedError struct{ error }

// planNames returns a report for each selected name that is not in the earlier reports.
func (m *move) planNames(ctx context.Context, api cli.API, earlier []*adminpb.MoveReport) ([]*adminpb.MoveReport, error) {
	names, brokerUnknown, err := m.kind.list(ctx, api, m.selector.ListPattern(), m.warn)
	_, areGroups := m.kind.(Groups)
	switch {
	case err != nil:
		return nil, err
	case brokerUnknown != "" && m.to == admin.OwnerKcoord:
		return nil, unlistedError{fmt.Errorf("the broker's %ss cannot be listed: %s", m.kind.noun(), brokerUnknown)}
	case brokerUnknown != "" && areGroups:
		m.warn("the broker may keep the copies of deleted groups, because its groups cannot be listed: " + brokerUnknown)
	}
	names, noMatch := m.selector.Select(m.kind.noun(), names)
	isPlanned := map[string]bool{}
	for _, r := range earlier {
		isPlanned[r.GetName()] = true
	}
	names = slices.DeleteFunc(names, func(name string) bool { return isPlanned[name] })
	progress := cli.NewProgress()
	defer progress.Clear()
	progress.Begin("planning", int64(len(names)))
	// Send the request even if no group or id has matched. If kcoord cannot change owners at all, the user then gets that error,
	// and not the error that nothing has matched.
	plan, err := receive(ctx, api.PlanMoves, m.kind.request(m.to, names), func(done int, _ *adminpb.MoveReport) {
		progress.Add(int64(done) - progress.Done)
	})
	if noMatch != nil && err == nil {
		return nil, noMatch
	}
	for _, r := range plan {
		if r.GetType() == cluster.ShareGroup && m.to == admin.OwnerKcoord && !slices.Contains(m.Patterns, r.GetName()) { // skip a share group unless the user has given its exact name
			r.Status, r.Detail, r.Stays = string(coordinator.MoveUnchanged), "", new(true)
		}
	}
	return plan, err
}

// maxDetailed limits the output: if a command moves more groups or transactional ids than this, it does not print each step.
const maxDetailed = 10

// apply moves the planned groups or transactional ids to their new owner, and prints the results.
func (m *move) apply(ctx context.Context, api cli.API, plan *adminpb.MovesResponse) ([]*adminpb.MoveReport, error) {
	var names []string
	for _, r := range withStatus(plan.GetMoves(), coordinator.MovePlanned) {
		names = append(names, r.GetName())
	}
	if names == nil && m.admin.IsData() {
		return nil, m.admin.PrintData(&adminpb.MovesResponse{NewNames: plan.GetNewNames()})
	} else if names == nil {
		return nil, nil
	}
	bar := cli.NewProgressBar(os.Stderr)
	results, err := receive(ctx, api.ApplyMoves, m.kind.request(m.to, names), func(done int, r *adminpb.MoveReport) {
		line := m.formatReport(r)
		switch {
		case !has(r, coordinator.MoveRunning):
			bar.Clear()
			_ = m.admin.PrintNote(line) // if stdout is closed, printing the summary fails too, and reports it
		case len(names) <= maxDetailed && !m.admin.IsData():
			bar.PrintAbove("%s", line)
		}
		bar.Draw(done, len(names), "%s", line)
	})
	bar.Clear()
	if code := status.Code(err); len(results) == 0 && (code == codes.PermissionDenied || code == codes.FailedPrecondition) {
		return nil, err
	}
	printErr := m.admin.PrintNote(m.summary(results))
	if m.admin.IsData() {
		printErr = m.admin.PrintData(&adminpb.MovesResponse{Moves: results, NewNames: plan.GetNewNames()})
	}
	if err == nil {
		return results, printErr
	}
	return nil, fmt.Errorf("%s, with %s left: kcoord finishes or undoes the moves that have begun; run the command again for the others",
		causeOf(ctx, err), m.count(len(names)-len(results)))
}

// causeOf returns why a call has failed.
func causeOf(ctx context.Context, err error) string {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx).Error()
	case status.Code(err) == codes.Unavailable:
		return "kcoord stopped or lost its leader"
	}
	return status.Convert(err).Message()
}

type movesCall func(context.Context, *adminpb.MovesRequest, ...grpc.CallOption) (grpc.ServerStreamingClient[adminpb.MovesResponse], error)

// receive returns the last report about each group or transactional id, even after an error. It calls progress for all reports.
func receive(ctx context.Context, call movesCall, req *adminpb.MovesRequest, progress func(done int, r *adminpb.MoveReport)) (last []*adminpb.MoveReport, err error) {
	stream, err := call(ctx, req)
	for err == nil {
		var resp *adminpb.MovesResponse
		resp, err = stream.Recv()
		for _, r := range resp.GetMoves() {
			if !has(r, coordinator.MoveRunning) {
				last = append(last, r)
			}
			progress(len(last), r)
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return last, err
}

// refusal returns the error for refused moves, or nil if there are none.
func (m *move) refusal(reports *adminpb.MovesResponse) error {
	if r := reports.GetNewNames(); has(r, coordinator.MoveRefused) {
		return cli.Refuse(fmt.Errorf("cannot hand %s to %s: %s", m.newNames(), m.owner, r.GetDetail()))
	}
	refused := withStatus(reports.GetMoves(), coordinator.MoveRefused)
	if len(refused) == 0 {
		return nil
	}
	first := fmt.Sprintf("%s %q", m.kind.noun(), refused[0].GetName())
	if len(refused) > 1 {
		first = fmt.Sprintf("%s, such as %q", m.count(len(refused)), refused[0].GetName())
	}
	return cli.Refuse(fmt.Errorf("cannot move %s: %s", first, refused[0].GetDetail()))
}

func (m *move) count(n int) string { return table.Count(int64(n), m.kind.noun()) }

func has(r interface{ GetStatus() string }, s coordinator.MoveStatus) bool {
	return r.GetStatus() == string(s)
}

func withStatus(reports []*adminpb.MoveReport, s coordinator.MoveStatus) (found []*adminpb.MoveReport) {
	for _, r := range reports {
		if has(r, s) {
			found = append(found, r)
		}
	}
	return found
}
