//go:build browser

package browser

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestEmptyViews(t *testing.T) {
	b := newTab(t, startDev(t).Node)
	b.open("/")
	b.see("#calm", "Nothing needs attention")
	b.see("#groups", "There are no groups yet")
	b.inspect("now-empty")

	b.setScheme("light")
	light := b.eval(`getComputedStyle(document.body).backgroundColor`)
	b.setScheme("dark")
	if b.eval(`getComputedStyle(document.body).backgroundColor`) == light {
		t.Errorf("the dark scheme has the light background %s", light)
	}

	b.follow(`nav a[href="events"]`)
	b.see("#events", "No resets, deletions or rebalances")
	b.inspect("events-empty")
	b.follow(`nav a[href="transactions"]`)
	b.see("#open", "No transaction is open")
	b.inspect("transactions-empty")
	b.follow(`nav a[href="versions"]`)
	b.see("#choose", "Choose a release")
	b.inspect("versions-empty")

	b.expected = regexp.MustCompile(`status of 404.*/group\?id=nobody`)
	b.open("/group?id=nobody")
	b.see("#unknown", "There is no such group")
	b.inspect("group-unknown")
}

func TestLiveUpdate(t *testing.T) {
	d := startDev(t)
	d.produce(d.client, 100)
	for i := range 30 {
		d.commit(fmt.Sprint("group-", i), int64(50+i))
	}
	b := newTab(t, d.Node)
	b.open("/?sort=lag")
	b.see("#totals", "^Groups30 ")
	b.inspect("now")

	b.press("/")
	b.press("x")
	b.eval(`scrollTo(0, 200)`)
	d.commit("newcomer", 0)
	b.see("tbody tr", `^newcomer Empty.* kcoord 0 100\+ `)
	b.expect(`[document.activeElement.id, $("#search").value, scrollY >= 200]`, "search,x,true")

	// The focus stays on a row that moves.
	b.eval(`$('#group-table a[href="group?id=group-9"]').focus()`) // a folded finding can have the same link, which takes no focus
	b.expect(`document.activeElement.textContent`, "group-9")
	d.commit("newcomer", 100)
	d.commit("group-9", 1)
	b.see("tbody tr", "^group-9 ")
	b.expect(`document.activeElement.textContent`, "group-9")

	b.eval(`getSelection().selectAllChildren($("tbody tr a"))`)
	b.see("#status", "text is selected")
	b.expect(`getSelection()`, "group-9")
	b.eval(`getSelection().removeAllRanges()`)

	b.expected = regexp.MustCompile(`ERR_CONNECTION_|ERR_EMPTY_RESPONSE`)
	d.Stop()
	b.see("#stale:not([hidden])", `^kcoord does not answer\. This view is from \w+ \d+ \d\d:\d\d:\d\d UTC`)
	b.see("tbody tr", "^group-9 ")
	b.inspect("now-stale")
	d.Start()
	b.see("#status", "^Live$")
	b.expect(`$("#stale").hidden`, "true")
}

func TestKeyboard(t *testing.T) {
	d := startDev(t)
	d.commit("billing", 0)
	d.commit("shipping", 0)
	b := newTab(t, d.Node)
	b.open("/")
	b.see("#totals", "^Groups2 ")
	b.press("Tab")
	b.expect(`[document.activeElement.textContent, document.activeElement.getBoundingClientRect().top > 0]`, "Skip to the content,true")
	b.press("Enter")
	b.await(`document.activeElement.id`, "^main$")
	for _, key := range []string{"/", "S", "h", "i"} {
		b.press(key)
	}
	b.navigate(func() { b.press("Enter") })
	b.expect(`$$("#groups tbody a").map(a => a.textContent)`, "shipping")
	for presses := 0; b.eval(`document.activeElement.textContent`) != "shipping"; presses++ {
		b.press("Tab")
		if presses > 20 {
			t.Fatal("the key Tab does not reach the group")
		}
		b.expect(`getComputedStyle(document.activeElement).outlineStyle`, "solid")
	}
	b.navigate(func() { b.press("Enter") })
	b.see("h1", "^Groups shipping$")
	b.navigate(func() { b.press("/") })
	b.await(`document.activeElement.id`, "^search$")
}

// TestFilters also checks that an update keeps a choice that is not yet submitted.
func TestFilters(t *testing.T) {
	d := startDev(t)
	d.commit("idle", 0)
	d.commit("busy", 0)
	d.join("busy", "reader")
	b := newTab(t, d.Node)
	b.open("/")
	b.eval(`$("[name=state]").value = "Empty"`)
	asOf := b.eval(`$("#as-of time").dateTime`)
	b.await(fmt.Sprintf(`$("#as-of time").dateTime != %q`, asOf), "true")
	b.follow("#groups button")
	b.await(`$$("#groups tbody a").map(a => a.textContent)`, "^idle$")
	b.follow("#matches a")
	b.see("#topics tbody", "^orders 2 ")
	b.follow("#topics tbody a")
	b.expect(`[$("[name=topic]").value, $("[name=state]").value]`, "orders,")
	b.see("#matches", "^2 of 2 groups")
}

func TestSearchIgnoresOuterSpaces(t *testing.T) {
	d := startDev(t)
	d.commit("billing", 0)
	d.commit("old-billing", 0)
	d.admin("groups", "delete", "old-billing", "--yes")
	d.begin("billing", "writer")
	b := newTab(t, d.Node)
	for path, results := range map[string][]string{"/": {"#groups tbody", "#deleted tbody"}, "/events": {"#events tbody"}, "/transactions": {"h1", "#open tbody"}} {
		b.open(path)
		b.eval(`$("#search").value = " billing "`)
		b.follow("[role=search] button")
		for _, selector := range results {
			b.see(selector, "billing")
		}
	}
}

// TestCommandWithTLS runs a command in a shell that knows no file of the certificate's authority.
func TestCommandWithTLS(t *testing.T) {
	t.Parallel()
	node := rig.NewDev(t, rig.Settings{"admin.ssl.keystore.location": ssltest.NewCA(t, "private").Issue(t, "kcoord").Keystore})
	node.Start()
	d := withOrders(t, node)
	d.produce(d.client, 10)
	d.commit("billing", 7)
	d.resetAsTool("billing", "adminclient-1")
	b := newTab(t, node)
	b.open("/group?id=billing")
	b.see("#attention code", "^kcoord offsets undo billing .*--tls")
	b.inspect("group-tls")
	d.paste(b.eval(`$("#attention code").textContent`))
	if offset := d.offset("billing"); offset != 7 {
		t.Errorf("the offset is %d, want 7", offset)
	}
}

// TestManyFindings also checks that an update leaves the opened list open.
func TestManyFindings(t *testing.T) {
	d := startDev(t)
	d.produce(d.client, 10)
	for i := range 8 {
		group := fmt.Sprint("group-", i)
		d.commit(group, 7)
		d.resetAsTool(group, fmt.Sprint("adminclient-", i))
	}
	const visible = `$$("#attention p:not(.muted) a").filter(a => a.checkVisibility()).length`
	b := newTab(t, d.Node)
	b.open("/")
	b.await(`new Set($$("#attention a").map(a => a.href)).size`, "^8$")
	b.inspect("now-findings")
	b.expect(visible, "3")
	b.expect(`$("#groups tbody tr").getBoundingClientRect().bottom < innerHeight`, "true")
	b.eval(`$("#folded summary").click()`)
	asOf := b.eval(`$("#as-of time").dateTime`)
	b.await(fmt.Sprintf(`$("#as-of time").dateTime != %q`, asOf), "true")
	b.expect(visible+" >= 8", "true")
	b.inspect("now-findings-open")
	b.open("/?q=group-5")
	b.see("#attention", "^Needs attention Group group-5 .* leaves out 7 other groups")
	b.inspect("now-findings-search")

	b.open("/group?id=group-5")
	b.see("#attention details", "end this finding")
	b.eval(`$("#attention summary").click()`)
	b.inspect("group-dismiss")
	d.paste(b.eval(`$("#attention details code").textContent`))
	b.see("#undo", "kcoord offsets undo group-5 ")
	b.expect(`$$("#attention details").length`, "0")
}

// TestLocalTimes gives a time from the page to a command.
func TestLocalTimes(t *testing.T) {
	d := startDev(t)
	d.produce(d.client, 10)
	d.commit("billing", 7)
	b := newTab(t, d.Node)
	b.setZone("America/St_Johns")
	b.open("/group?id=billing")
	b.see("#as-of", ` UTC-[23]:30$`)
	committed := b.eval(`$("#as-of").textContent`)
	b.await(fmt.Sprintf(`$("#as-of").textContent != %q`, committed), "true") // the page shows whole seconds
	d.admin("offsets", "reset", "billing", "--all-topics", "--to-earliest", "--yes")
	b.see("#history time", ` UTC-[23]:30$`)
	b.see("#history code", `--at \S+Z `)
	d.admin("offsets", "restore", "billing", "--at", b.eval(`$("#history time").textContent`), "--yes")
	if offset := d.offset("billing"); offset != 7 {
		t.Errorf("the offset is %d, want 7", offset)
	}
}

func TestWithoutScript(t *testing.T) {
	d := startDev(t)
	d.commit("billing", 0)
	b := newTab(t, d.Node)
	b.setZone("Asia/Kathmandu")
	b.call("Emulation.setScriptExecutionDisabled", params{"value": true}, nil)
	b.open("/?q=bill&wait=true")
	b.follow("#groups tbody a")
	b.see("h1", "^Groups billing$")
	b.open("/group?id=billing&wait=true")
	b.see("#partitions tbody", "^orders 1 partition, lag 0, 0 s behind 0 0 0 0 ")
	b.see("#as-of", " UTC$")
	b.open("/transactions")
	b.expect(`$$("button").filter(e => e.checkVisibility()).map(e => e.textContent)`, "Show")
}

// TestHostileNames follows the link of each group, and runs the command that restores it.
func TestHostileNames(t *testing.T) {
	d := startDev(t)
	d.produce(d.client, 10)
	names := []string{
		`<script>alert(1)</script><img src=x onerror=alert(2)>`, `"></a></title></svg>{{.}}&amp;`, `'; : > pwned; '$(: > pwned)`, "..", "a/b?c=d&e#f %41+",
		"--help", "\u202egnp.exe\x1b[31m\n\x00", "שלום 世界", strings.Repeat("long-", 300) + "name",
	}
	for _, name := range names {
		d.commit(name, 7)
	}
	member := d.join(names[0], names[1])
	d.begin(names[0], names[6])
	d.begin(names[0], names[8][:250])
	b := newTab(t, d.Node)
	check := func(view string) {
		t.Helper()
		b.inspect(view)
		b.expect(`$$("main script, main img").length`, "0")
		b.expect(`/[\u202e\x1b\x00]/.test(document.documentElement.outerHTML)`, "false")
	}
	b.open("/")
	b.see("#totals", fmt.Sprintf("^Groups%d ", len(names)))
	check("now-hostile")
	b.open("/transactions")
	b.see("#fences", regexp.QuoteMeta(table.Plain(names[6])))
	check("transactions-hostile")
	b.follow("#open tbody a")
	b.expect(`$("h1 .name").textContent`, names[0])
	d.paste(b.eval(`$("#open .command code").textContent`))
	b.open("/?q=script")
	b.follow("#groups tbody a")
	b.see("#lanes", regexp.QuoteMeta(names[1]))
	check("group-hostile")
	b.follow(`#title a[href^="records"]`)
	b.see("#records", "GroupMetadataValue version 3 .*"+regexp.QuoteMeta(`></a></title></svg>{{.}}&amp;`))
	check("records-hostile")
	member.Close()

	for _, name := range names {
		d.admin("groups", "delete", "--yes", "--percent-encoded", percentEncode(name))
	}
	b.open("/")
	b.await(`$$("#deleted tbody a").length`, fmt.Sprintf("^%d$", len(names)))
	check("now-deleted")
	shown := map[string]bool{}
	for link := range strings.FieldsSeq(b.eval(`$$("#deleted tbody a").map(a => a.getAttribute("href")).join(" ")`)) {
		b.open("/" + link)
		b.see("#undo", "^The group was deleted")
		name := b.eval(`$("h1 .name").textContent`)
		shown[name] = true
		if name == names[8] {
			check("group-deleted")
		}
		b.see("#undo code", "^kcoord groups restore ")
		d.paste(b.eval(`$("#undo code").textContent`))
	}
	for _, name := range names {
		if !shown[table.Plain(name)] || d.offset(name) != 7 {
			t.Errorf("group %q: shown: %t, restored offset: %d", name, shown[table.Plain(name)], d.offset(name))
		}
	}
}

func percentEncode(s string) (encoded string) {
	for _, c := range []byte(s) {
		encoded += fmt.Sprintf("%%%02X", c)
	}
	return encoded
}

func TestTransactions(t *testing.T) {
	d := startDev(t)
	d.commit("ledger", 2) // where the second transaction begins
	d.join("ledger", "reader")
	zombie := d.begin("payments-0", "old-pod")
	d.begin("payments-0", "new-pod")
	if zombie.EndTransaction(t.Context(), kgo.TryCommit) == nil {
		t.Fatal("the fenced producer has committed")
	}
	b := newTab(t, d.Node)
	b.open("/transactions")
	b.see("#open tbody", `^payments-0new-pod at 127\.0\.0\.1 Ongoing .* of 2 min .* in orders 0-2 Blocks these groups if they use read_committed: ledger `)
	b.see("#fences tbody", `payments-0 init-aborts new-pod at 127\.0\.0\.1 fenced old-pod at 127\.0\.0\.1`)
	b.eval(`$("#open summary").click()`)
	age := b.eval(`$("#open .nowrap").firstChild.data`)
	b.await(fmt.Sprintf(`$("#open .nowrap").firstChild.data != %q`, age), "true")
	b.expect(`$("#open details").open`, "true")
	b.inspect("transactions")

	d.paste(b.eval(`$("#open .command code").textContent`))
	b.see("#open", "No transaction is open")
	b.follow("#fences tbody a")
	b.see("#summary", "^StateCompleteAbort ")
	b.inspect("transactions-one")
	b.follow(`#title a[href^="records"]`)
	b.see("#records tbody", `^TransactionLogValue version 1 .*"transactionalId":"payments-0"`)
	b.inspect("records-transaction")
}

// TestRefusalsAtFollower also reads records, which the follower gets from its leader as a stream.
func TestRefusalsAtFollower(t *testing.T) {
	t.Parallel()
	broker := rig.Dev(t)
	topic := broker.NewTopic()
	quorum := rig.StartQuorum(broker, rig.Settings{"transaction.offset.commit.legacy.groups": "reports=allow"})
	for _, group := range []string{"billing", "reports"} {
		quorum.Commit(group, topic, 0)
		producer := quorum.NewProducer(group+"-1", rig.V1)
		err := producer.SendOffsetOnce(quorum.Leader().Address, rig.Member{Group: group, Generation: -1}, topic, 5)
		if (err == nil) != (group == "reports") {
			t.Fatalf("the commit of %s: %v", group, err)
		}
	}
	quorum.NewProducer("restarted", rig.V1).BumpEpoch()
	b := newTab(t, quorum.Others(quorum.Leader())[0])
	b.open("/")
	b.see("#totals", " Refused groups1 ")
	b.inspect("now-refused")
	b.follow(`#totals a[href$="#refusals"]`)
	b.see("#refusals tbody", `^billing refused 1 refusal .* as billing-1 .* reports exempt `)
	b.expect(`$$("#fences tbody .badge").map(e => e.textContent)`, "offsets-refused")
	b.eval(`$("#refusals summary").click()`)
	b.inspect("transactions-refused")
	b.follow(`#fences a[href*="restarts"]`)
	b.see("#fences tbody", "restarted init ")

	b.open("/records?group=reports")
	b.see("#records tbody", `^OffsetCommitValue version 4 pending .*"offset":5,.* OffsetCommitValue version 4 .*"offset":0,`)
	b.inspect("records")
	b.open("/versions")
	b.see("#summary", "metadata.version of the cluster")
	b.inspect("versions-cluster")
}

func TestVersions(t *testing.T) {
	d := startDev(t)
	d.commit("billing", 0)
	b := newTab(t, d.Node)
	b.open("/versions")
	b.follow(`.chips a[href$="=3.9"]`)
	b.see("#verdict", `^A downgrade from \S+ to 3\.9\S* `)
	b.inspect("versions")
	b.follow(`.chips a[href$="=2.0"]`)
	b.see("#verdict", "would lose data")
	b.see("#losses", "billing")
	b.inspect("versions-lossy")
	if output, _ := d.Admin("downgrade", "status"); strings.Contains(output, "2.0") {
		t.Errorf("the plan has changed the version: %s", output)
	}
	rig.Expect(t, b.eval(`$("#verdict code").textContent`), `^kcoord downgrade --to 2\.0 --admin `+d.Settings["admin"]+"$")
}

func TestPlanFollowsTheRecords(t *testing.T) {
	d := startDev(t)
	b := newTab(t, d.Node)
	b.open("/versions?to=2.0")
	b.see("#verdict", "loses nothing")
	d.commit("billing", 0)
	b.open("/versions?to=2.0")
	b.expect(`$("main").textContent.includes("loses nothing")`, "false")
	b.see("#losses", "billing")
	d.commit("shipping", 0)
	b.see("#losses", "shipping")

	d.admin("downgrade", "--to", "2.0", "--force")
	b.see("#rewrite", `^The last downgrade, from \S+ to 2\.0\S*, has lost data\..* checkpoint.*kcoord upgrade --to .* also stops each broker .*kcoord downgrade restore /`)
	b.see("#verdict", `^kcoord is already at 2\.0`)
	b.expect(`$("main").textContent.includes("loses nothing")`, "false")
	b.inspect("versions-forced")
	d.paste(b.eval(`$("#rewrite .command code").textContent`))
	b.await(`$$("#rewrite .command").length`, "^0$")
}

// TestFocusStaysWithItsCommand adds findings above the focused one, until that one is folded.
func TestFocusStaysWithItsCommand(t *testing.T) {
	d := startDev(t)
	d.produce(d.client, 100)
	reset := func(group string) {
		d.commit(group, 50)
		d.resetAsTool(group, "tool-of-"+group)
	}
	reset("z")
	b := newTab(t, d.Node)
	b.open("/")
	b.see("#attention", "undo z ")
	b.eval(`$("#attention .copy").focus()`)
	for _, group := range []string{"d", "c", "b", "a"} {
		reset(group)
		b.see("#attention", "undo "+group+" ")
		rig.Expect(t, b.eval(`document.activeElement.previousElementSibling?.textContent`), "^kcoord offsets undo z ")
	}
	b.expect(`$("#folded").contains(document.activeElement)`, "true")
}

// TestAddressOfDev opens the address that kcoord dev prints if it has no HTTP port.
func TestAddressOfDev(t *testing.T) {
	t.Parallel()
	node := rig.NewDev(t, nil)
	delete(node.Settings, "http")
	node.Start()
	var printed []string
	rig.Await(t, "the address", func() bool {
		printed = regexp.MustCompile(`see your groups .* http://(127\.0\.0\.1:\d+)/`).FindStringSubmatch(node.Log())
		return printed != nil
	})
	node.Settings["http"] = printed[1]
	b := newTab(t, node)
	b.open("/")
	b.see("h1", "^Now$")
	if node.Probe("/metrics") == nil {
		t.Error("the port of the page serves metrics")
	}
}
