package txns

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/text/table"
)

// target names one transaction.
type target struct {
	ID            string `arg:"" optional:"" help:"Transactional id. Omit it to name a transaction with the flags."`
	ProducerID    *int64 `placeholder:"ID" help:"Producer id of the transaction. Alone, it names one from kcoord txns in-doubt."`
	ProducerEpoch *int32 `placeholder:"EPOCH" help:"Producer epoch of the transaction. Required with --producer-id, unless the transaction is in doubt."`
	Topic         string `placeholder:"TOPIC" help:"Topic of a hanging transaction, as printed by kcoord txns find-hanging."`
	Partition     *int32 `placeholder:"P" help:"Partition of the hanging transaction."`
}

func (t *target) check() error {
	if t.ID != "" && t.Topic != "" || t.Partition != nil && t.Topic == "" || t.ID == "" && t.Topic == "" && t.ProducerID == nil {
		return usererror.Errorf("name either a transactional id, or a transaction in doubt with --producer-id, " +
			"or a hanging transaction with --topic, --partition, --producer-id and --producer-epoch as kcoord txns find-hanging prints them")
	}
	return nil
}

func (t *target) planAbort(ctx context.Context, a *cli.AdminFlags) (plan *adminpb.AbortPlan, err error) {
	req := &adminpb.PlanAbortRequest{TransactionalId: t.ID, Topic: t.Topic, ProducerId: t.ProducerID, ProducerEpoch: t.ProducerEpoch}
	if t.Partition != nil {
		req.Partition = *t.Partition
	}
	err = a.CallAPI(ctx, func(ctx context.Context, api cli.API) (err error) {
		plan, err = api.PlanAbort(ctx, req)
		return err
	})
	return plan, err
}

type abortCommand struct {
	target
	InDoubt bool `help:"Abort all transactions in doubt. Commit the others first: see kcoord txns in-doubt."`
	cli.ChangeFlags
}

// Run shows a transaction, and then aborts only the transaction that it has shown.
func (c *abortCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	if c.InDoubt {
		if c.target != (target{}) {
			return usererror.Errorf("--in-doubt aborts all transactions in doubt: leave it out to abort one")
		}
		return c.abortInDoubt(ctx, a)
	}
	if err := c.check(); err != nil {
		return err
	}
	plan, err := c.planAbort(ctx, a)
	if err != nil {
		return err
	}
	if err := printTxnPlan(a, plan, "abort"); err != nil {
		return err
	}
	if ok, err := c.Confirm(ctx, a, "abort the transaction"); !ok {
		return err
	}
	if err := applyAbort(ctx, a, plan); err != nil {
		return err
	}
	return a.PrintNote("Aborted.")
}

func applyAbort(ctx context.Context, a *cli.AdminFlags, plan *adminpb.AbortPlan) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		_, err := api.ApplyAbort(ctx, plan)
		return err
	})
}

func printTxnPlan(a *cli.AdminFlags, plan *adminpb.AbortPlan, action string) error {
	if a.IsData() {
		return a.PrintData(plan)
	}
	id, producer := table.Plain(plan.GetTransactionalId()), formatProducer(plan.GetProducerId(), plan.GetProducerEpoch())
	t := table.New("TOPIC", ">PARTITION", ">FROM-OFFSET")
	for _, row := range recordRows(plan) {
		t.Row(row...)
	}
	switch {
	case plan.GetState() == "Hanging":
		fmt.Printf("Hanging transaction, producer %s, from offset %d", producer, plan.GetStartOffset())
		t = partitionTable(plan.GetPartitions())
	case plan.GetState() == "InDoubt":
		fmt.Printf("Transaction of %s: in doubt, producer id %d", cmp.Or(id, "an unknown id"), plan.GetProducerId())
	default:
		fmt.Printf("Transaction of %s: %s, producer %s", id, plan.GetState(), producer)
	}
	if plan.StartedMs != nil {
		fmt.Printf(", since %s", cli.FormatTime(plan.GetStartedMs()))
	}
	fmt.Println()
	if t.Len() > 0 {
		if err := a.PrintTable(t, ""); err != nil {
			return err
		}
	}
	if plan.GetRecordsUnknown() != "" {
		fmt.Printf("Some offsets are unknown: %s.\n", table.Plain(strings.TrimSuffix(plan.GetRecordsUnknown(), ".")))
	}
	if len(plan.GetGroups()) > 0 {
		fmt.Printf("It contains offsets of these groups: %s\n", table.Plain(strings.Join(plan.GetGroups(), ", ")))
	}
	if plan.GetMayBeCommit() {
		fmt.Printf("Take care: %s.\n", mayBeCommit)
	}
	fmt.Printf("Effect of the %s: %s.\n", action, table.Plain(plan.GetNote()))
	if plan.GetAdvice() != "" {
		fmt.Println(cli.Advice(sentenceLines(plan.GetAdvice())))
	}
	return nil
}

// sentenceLines puts each sentence of a text on its own line.
func sentenceLines(text string) string { return strings.ReplaceAll(table.Plain(text), ". ", ".\n") }

// recordRows returns a table row for each partition in a plan: the topic, the partition number, and the offset of the
// transaction's first record. The offset is empty if no broker has reported records of the transaction there.
func recordRows(plan *adminpb.AbortPlan) (rows [][]string) {
	starts := map[entity.TopicPartition]string{}
	for _, r := range plan.GetRecords() {
		starts[entity.PartitionOf(r.GetTopic(), r.GetPartition())] = strconv.FormatInt(r.GetStartOffset(), 10)
	}
	for _, t := range plan.GetPartitions() {
		for _, p := range t.GetPartitions() {
			rows = append(rows, []string{t.GetTopic(), strconv.Itoa(int(p)), starts[entity.PartitionOf(t.GetTopic(), p)]})
		}
	}
	return rows
}
