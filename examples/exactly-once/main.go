// Command exactly-once is a Kafka application that writes exactly one invoice for each order. It uses franz-go, and
// nothing in it is specific to kcoord.
//
// The application is in bill.go. The other files serve docs/start/tutorial.md: topics.go writes the orders and counts
// the invoices, and refused.go sends commits that kcoord refuses.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
)

const usage = `Usage: exactly-once [flags] COMMAND

Commands:
  setup   Create the topics orders and invoices, and write 100 orders.
  bill    Write an invoice for each of the next orders, as a member of the group billing.
  count   Count the committed invoices.
  zombie  Let an instance commit after another one has replaced it.
  assign  Like bill, but without joining the group. Its commit names no member.

Flags:
`

func main() {
	broker := flag.String("broker", cmp.Or(os.Getenv("KAFKA_BROKER"), "127.0.0.1:9092"), "bootstrap `address`, also read from $KAFKA_BROKER")
	id := flag.String("id", "billing-1", "transactional `id` of bill: give each running instance its own")
	orders := flag.Int("orders", 10, "stop after this `number` of orders")
	flag.Usage = func() {
		fmt.Fprint(os.Stderr, usage)
		flag.PrintDefaults()
	}
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	commands := map[string]func() error{
		"setup":  func() error { return setup(ctx, *broker) },
		"bill":   func() error { return bill(ctx, *broker, *id, *orders) },
		"count":  func() error { return count(ctx, *broker) },
		"zombie": func() error { return billAsZombie(ctx, *broker, *orders) },
		"assign": func() error { return billWithoutMember(ctx, *broker, *orders) },
	}
	run := commands[flag.Arg(0)]
	if run == nil || flag.NArg() != 1 || *orders < 1 {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "exactly-once:", err)
		os.Exit(1)
	}
}
