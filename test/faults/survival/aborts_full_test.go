//go:build kafka && full

package survival

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// recovery says how an application has come to commit its next transaction.
type recovery string

const (
	goesOn        recovery = "goes on"
	abortsAgain   recovery = "aborts once more"
	abortsTwice   recovery = "aborts twice more"
	exitsInAbort  recovery = "exits in its abort"
	exitsLater    recovery = "exits"
	keepsAborting recovery = "aborts until it is restarted"
)

// The owners of transactional ids. kafkaOnly is the control.
const kafkaOnly, atKcoord, atBroker = "kafka-only", "at-kcoord", "at-broker"

// abortingLibraries has the libraries by transaction version.
var abortingLibraries = map[int][]string{
	1: {"java-3.9", "java", "kafka-streams", "librdkafka-1.9", "librdkafka", "franz-go", "sarama", "kafkajs", "kafka-python", "aiokafka"},
	2: {"java", "kafka-streams", "franz-go"},
}

// afterLateRecord has the results of transaction version 1 that differ from goesOn. With kcoord, the record is written, and the
// producer needs a new epoch. Kafka Streams and sarama already have one. With Kafka alone, the record is refused. Some libraries
// fail even then, because they skip its sequence number.
var afterLateRecord = map[string]struct{ withKcoord, withKafka []recovery }{
	"java-3.9":       {withKcoord: javaRecoveries},
	"java":           {withKcoord: javaRecoveries},
	"librdkafka-1.9": {[]recovery{abortsTwice}, []recovery{exitsLater}},
	"librdkafka":     {[]recovery{abortsAgain}, []recovery{abortsAgain}},
	"franz-go":       {withKcoord: []recovery{abortsAgain}},
	"kafkajs":        {withKcoord: []recovery{keepsAborting}},
	"kafka-python":   {[]recovery{exitsLater}, []recovery{exitsLater}},
	"aiokafka":       {[]recovery{exitsLater}, []recovery{keepsAborting}},
}

// javaRecoveries depend on a race in the library. commitTransaction throws the UnknownProducerIdException itself, which ends
// the application, unless the error has arrived before that call.
var javaRecoveries = []recovery{exitsLater, abortsAgain}

func wantedRecoveries(version int, a *aborter) []recovery {
	want := afterLateRecord[a.library].withKcoord
	if a.owner == kafkaOnly {
		want = afterLateRecord[a.library].withKafka
	}
	if version > 1 || !a.hasLateRecord || want == nil {
		return []recovery{goesOn}
	}
	return want
}

// A library repeats a record after a crash, and the broker would ignore the late copy as a duplicate. So the topics refuse
// the late value for its size until the application has aborted.
const sizeLimit = 1000

var lateValue, probeValue = "late" + strings.Repeat("-", sizeLimit), "probe" + strings.Repeat("-", sizeLimit)

// TestAbortAfterCrash lets each library abort a transaction during which kcoord has crashed, and then commit another. In a
// second trial, a record of the aborted transaction reaches the broker between the two. In the control, a proxy takes
// kcoord's place, and the broker verifies transactions.
func TestAbortAfterCrash(t *testing.T) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("kafka-", version), func(t *testing.T) {
			s := startAborts(t, version, true)
			front := lateproxy.StartAt(t, s.broker.Client.Advertised, s.toBroker.Addr())
			s.run(front.Close, func() { lateproxy.StartAt(t, s.broker.Client.Advertised, s.toBroker.Addr()) }, kafkaOnly)
		})
		t.Run(fmt.Sprint("kcoord-", version), func(t *testing.T) {
			s := startAborts(t, version, false)
			n := rig.NewSidecar(s.broker, rig.Settings{"upstream": s.toBroker.Addr(), "broker.transactional.ids": atBroker + ".*", "broker.groups": atBroker + ".*"})
			n.Flags = []string{"--properties", s.broker.PropertiesFile()}
			kcoord := rig.Alone(n)
			kcoord.Start()
			s.run(kcoord.Kill, kcoord.Start, atKcoord, atBroker)
		})
	}
}

// aborter is the application of one trial.
type aborter struct {
	t              *testing.T
	app            apps.App // its name is also its topic
	library, owner string
	hasLateRecord  bool

	process  *rig.Process
	input    io.Writer
	expected int // the number of answers that the process should have given since its start

	recovery     recovery
	hasRestarted bool
	isWritten    bool // the broker has accepted the late record
}

func (a *aborter) start() {
	cmd := a.app.Command(a.t)
	input, err := cmd.StdinPipe()
	rig.Check(a.t, err)
	a.process, a.input, a.expected = rig.Background(a.t, a.app.Name, cmd), input, 1
}

func (a *aborter) tell(command string) {
	a.expected++
	fmt.Fprintln(a.input, command) // answer notices an exit
}

var answerLine = regexp.MustCompile(`answer: (ok|aborted)`)

// answer waits for the answer to the latest command. It is empty if the application has exited.
func (a *aborter) answer() (answer string) {
	a.t.Helper()
	rig.Await(a.t, "an answer of "+a.app.Name, func() bool {
		hasExited := !a.process.Runs()
		if all := answerLine.FindAllStringSubmatch(a.process.Log(), -1); len(all) >= a.expected {
			answer = all[a.expected-1][1]
		}
		return answer != "" || hasExited
	})
	return answer
}

func (a *aborter) expect(want string) {
	a.t.Helper()
	if got := a.answer(); got != want {
		a.t.Fatalf("%s has answered %q, want %q", a.app.Name, got, want)
	}
}

func (a *aborter) restart(why recovery) {
	a.recovery, a.hasRestarted = why, true
	a.process.Kill()
	a.start()
	a.expect("ok")
}

// commitNext repeats a transaction until it is committed. The caller has told the application to try it once.
func (a *aborter) commitNext() {
	for aborts := 1; ; aborts++ {
		switch answer := a.answer(); {
		case answer == "ok":
			return
		case a.hasRestarted:
			a.t.Fatalf("%s cannot commit after its restart", a.app.Name)
		case answer == "":
			a.restart(exitsLater)
		case aborts == 1:
			a.recovery = abortsAgain
		case aborts == 2:
			a.recovery = abortsTwice
		default:
			a.restart(keepsAborting)
		}
		a.tell("commit next")
	}
}

// aborts is a broker behind a proxy, with the applications of all trials.
type aborts struct {
	t        *testing.T
	version  int
	broker   *rig.Broker
	toBroker *lateproxy.Proxy
	direct   *kgo.Client
	all      []*aborter
}

func startAborts(t *testing.T, version int, verifies bool) *aborts {
	b := rig.NewBrokers(t, 1, rig.Settings{
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "group.initial.rebalance.delay.ms": "0",
		"transaction.partition.verification.enable": strconv.FormatBool(verifies),
		"broker.session.timeout.ms":                 "600000", // the applications can starve the broker
	})[0]
	b.FormatFlags, b.Client.Advertised = []string{"--feature", fmt.Sprint("transaction.version=", version)}, freeport.Address()
	b.Start()
	return &aborts{
		t: t, version: version, broker: b, toBroker: lateproxy.Start(t, b.Client.Address),
		direct: b.Direct.Franz(t, kgo.ProducerBatchCompression(kgo.NoCompression())),
	}
}

func (s *aborts) add(library, owner string, hasLateRecord bool) {
	name := owner + "-" + library
	if hasLateRecord {
		name += "-late"
	}
	app := apps.App{Library: library, Kind: apps.Steps, Name: name, Bootstrap: []string{s.broker.Client.Advertised}, Input: inputTopic, Output: name}
	if library == "java-3.9" {
		classPath, err := rig.JavaClient("3.9.1")
		rig.Check(s.t, err)
		app.Library, app.ClassPath = "java", classPath
	}
	app.Command(s.t) // installs the library
	s.all = append(s.all, &aborter{t: s.t, app: app, library: library, owner: owner, hasLateRecord: hasLateRecord, recovery: goesOn})
}

func (s *aborts) topics() (names []string) {
	for _, a := range s.all {
		names = append(names, a.app.Name)
	}
	return names
}

func (s *aborts) write(topic, value string) {
	rig.Retry(s.t, "a record in "+topic, func() error {
		return s.direct.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()
	})
}

func (s *aborts) run(crash, restart func(), owners ...string) {
	for _, library := range abortingLibraries[s.version] {
		for _, owner := range owners {
			s.add(library, owner, false)
			s.add(library, owner, true)
		}
	}
	s.begin()
	late := s.holdRecords()
	crash()
	for _, a := range s.all {
		if a.purges() {
			a.tell("purge")
			a.expect("ok")
		}
	}
	restart()
	s.abort()
	s.deliver(late)
	for _, a := range s.all {
		a.tell("commit next")
	}
	for _, a := range s.all {
		a.commitNext()
	}
	s.checkRecords()
	s.checkOwners()
	s.checkRecoveries()
}

// begin starts the applications, and lets each write the first record of a transaction.
func (s *aborts) begin() {
	created, err := kadm.NewClient(s.direct).CreateTopics(s.t.Context(), 1, 1,
		map[string]*string{"max.message.bytes": new(strconv.Itoa(sizeLimit))}, append(s.topics(), inputTopic)...)
	rig.Check(s.t, errors.Join(err, created.Error()))
	s.write(inputTopic, "for Kafka Streams")
	for few := range slices.Chunk(s.all, 4) { // all at once would starve the broker
		for _, a := range few {
			a.start()
		}
		for _, a := range few {
			a.expect("ok")
		}
	}
	for _, a := range s.all {
		a.tell("send first")
	}
	for _, a := range s.all {
		a.expect("ok")
		if !s.broker.Contains(a.app.Name, "first") {
			s.t.Fatalf("%s has not written its first record", a.app.Name)
		}
	}
}

// purges reports whether the application discards its late record during the outage. librdkafka then keeps its epoch,
// whereas it would ask for a new one after a refused record.
func (a *aborter) purges() bool { return a.hasLateRecord && strings.HasPrefix(a.library, "librdkafka") }

// lateCommand returns the command that sends the late record. Kafka Streams would exit after a failed commit of that record.
func (a *aborter) lateCommand() string {
	switch {
	case a.purges():
		return "queue"
	case a.library == "kafka-streams":
		return "send"
	}
	return "commit"
}

func (s *aborts) holdRecords() (late []*lateproxy.Request) {
	for _, a := range s.all {
		if a.hasLateRecord {
			late = append(late, s.toBroker.HoldSilently(kmsg.Produce.Int16()))
			a.tell(a.lateCommand() + " " + lateValue)
		}
	}
	for _, record := range late {
		record.Held()
	}
	return late
}

// abort returns when all transactions have their markers.
func (s *aborts) abort() {
	for _, a := range s.all {
		if !a.hasLateRecord || a.lateCommand() != "commit" { // the others abort after their failed commit
			a.tell("abort")
		}
	}
	for _, a := range s.all {
		if a.answer() == "" {
			a.restart(exitsInAbort)
		}
		if values := s.broker.Committed(a.app.Name); len(values) > 0 {
			s.t.Fatalf("%s has committed %.10q instead of aborting", a.app.Name, values)
		}
	}
}

// deliver lifts the topics' limit, and then lets the late records arrive.
func (s *aborts) deliver(late []*lateproxy.Request) {
	noLimit := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "max.message.bytes"}}
	_, err := kadm.NewClient(s.direct).AlterTopicConfigs(s.t.Context(), noLimit, s.topics()...)
	rig.Check(s.t, err)
	for _, topic := range s.topics() {
		s.write(topic, probeValue) // succeeds once the limit is gone
	}
	for _, record := range late {
		record.Arrive()
	}
	for _, a := range s.all {
		a.isWritten = s.broker.Contains(a.app.Name, lateValue)
	}
}

// checkRecords also waits until each topic's last stable offset reaches its end.
func (s *aborts) checkRecords() {
	admin := kadm.NewClient(s.direct)
	for _, topic := range s.topics() {
		if got := s.broker.Committed(topic); !slices.Equal(got, []string{"next"}) {
			s.t.Errorf("%s has committed %.10q, want only \"next\"", topic, got)
		}
		rig.Retry(s.t, "the last stable offset of "+topic, func() error {
			stable, err := admin.ListCommittedOffsets(s.t.Context(), topic)
			ends, endErr := admin.ListEndOffsets(s.t.Context(), topic)
			if got, want := stable[topic][0].Offset, ends[topic][0].Offset; got != want {
				return fmt.Errorf("it is %d, want %d", got, want)
			}
			return errors.Join(err, endErr, stable.Error(), ends.Error())
		})
	}
}

func (s *aborts) checkOwners() {
	listed, err := kadm.NewClient(s.direct).ListTransactions(s.t.Context(), nil, nil)
	rig.Check(s.t, err)
	for _, a := range s.all {
		isAtBroker := slices.ContainsFunc(listed.TransactionalIDs(), func(id string) bool { return strings.HasPrefix(id, a.app.Name) }) // Streams adds a suffix
		if isAtBroker == (a.owner == atKcoord) {
			s.t.Errorf("%s has the wrong owner: the broker has %q", a.app.Name, listed.TransactionalIDs())
		}
	}
}

// checkRecoveries logs the table of results, and fails if one is not wanted.
func (s *aborts) checkRecoveries() {
	var table strings.Builder
	aligned := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	for _, a := range s.all {
		record := "no late record"
		if a.isWritten {
			record = "late record written"
		} else if a.hasLateRecord {
			record = "late record refused"
		}
		fmt.Fprintf(aligned, "%s\t%s\t%s\t%s\n", a.library, a.owner, record, a.recovery)
		// A record that is refused for another reason would test nothing.
		if want := a.hasLateRecord && s.version == 1 && a.owner != kafkaOnly; a.isWritten != want {
			s.t.Errorf("%s: the broker has the late record: %t, want %t", a.app.Name, a.isWritten, want)
		}
		if want := wantedRecoveries(s.version, a); !slices.Contains(want, a.recovery) {
			s.t.Errorf("%s %s, want one of %q", a.app.Name, a.recovery, want)
		}
	}
	rig.Check(s.t, aligned.Flush())
	s.t.Logf("\n%s", &table)
}
