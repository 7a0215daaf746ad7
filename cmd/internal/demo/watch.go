package demo

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/launch"
)

// watchedRecords is the number of records that the group of the first part reads.
const watchedRecords = 600

// watch undoes a reset at a broker that coordinates its groups itself.
func (d *demo) watch(ctx context.Context) error {
	d.print("Watch: kcoord undoes a reset at a broker whose clients never connect to it.\n")
	d.title("Start a small broker. The group %s reads the topic %s, and stops.", group, topic)
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, topic))
	if err != nil {
		return fmt.Errorf("demo: starting a broker: %w", err)
	}
	defer broker.Close()
	address := broker.ListenAddrs()[0]
	if err := readAll(ctx, address); err != nil {
		return fmt.Errorf("demo: reading the topic: %w", err)
	}
	d.detail("It has committed all %d orders.", watchedRecords)

	d.title("Watch the broker: kcoord watch --upstream %s --data DIR.", address)
	cmd := exec.Command(d.server.executable, "watch", "--upstream", address, "--data", filepath.Join(d.server.folder, "watch"), "--admin", "127.0.0.1:0")
	watch, err := launch.Start(ctx, cmd, d.server.logged)
	if err != nil {
		return fmt.Errorf("demo: %w", err)
	}
	defer watch.Kill()
	run := func(args ...string) (string, error) {
		out, code, err := d.server.run(ctx, append(args, "--admin", watch.Admin)...)
		if err != nil || code != 0 {
			return "", fmt.Errorf("demo: kcoord %s has failed: exit code %d, %s, %w", strings.Join(args, " "), code, out, err)
		}
		return string(out), nil
	}
	for ctx.Err() == nil { // until the first poll has ended
		if out, err := run("groups", "history", group, "-o", "json"); err != nil {
			return err
		} else if !strings.Contains(out, "may lack changes") {
			break
		}
	}
	d.detail("This broker has no __consumer_offsets, so kcoord polls it.")
	d.detail("With a real Kafka, kcoord also finds resets from before its start.")

	d.title("A script resets the wrong group. Undo it: kcoord offsets undo %s --yes.\n", group)
	if err := resetToEarliest(ctx, address); err != nil {
		return err
	}
	out, err := run("offsets", "undo", group, "--yes")
	if err != nil {
		return err
	}
	d.print("%s", indented(out))
	if sum, err := committedAt(ctx, address); err != nil || sum != watchedRecords {
		return fmt.Errorf("demo: after the undo, the broker has committed %d of %d orders: %w", sum, watchedRecords, cmp.Or(err, ctx.Err()))
	}
	d.detail("The broker has the old offsets again. No order is billed twice.")
	return nil
}

// indented wraps the output of a command, and aligns it with the details.
func indented(out string) string {
	out = strings.Replace(strings.TrimSpace(out), "Z: ", "Z:\n", 1)
	return "   " + strings.ReplaceAll(out, "\n", "\n   ") + "\n"
}

// readAll writes records, and reads and commits them as a member of the group.
func readAll(ctx context.Context, address string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
	if err != nil {
		return err
	}
	defer client.Close()
	records := make([]*kgo.Record, watchedRecords)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Partition: int32(i % partitions)}
	}
	err = client.ProduceSync(ctx, records...).FirstErr()
	for read := 0; err == nil && read < watchedRecords; {
		fetches := client.PollFetches(ctx)
		read, err = read+fetches.NumRecords(), fetches.Err()
	}
	return cmp.Or(err, client.CommitUncommittedOffsets(ctx))
}

// committedAt returns the sum of the group's offsets at a broker.
func committedAt(ctx context.Context, address string) (sum int64, _ error) {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(address))
	if err != nil {
		return 0, err
	}
	defer admin.Close()
	offsets, err := admin.FetchOffsets(ctx, group)
	offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
	return sum, err
}
