package web

import (
	"cmp"
	"fmt"
	"html/template"
	"net/url"
	"reflect"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/extras/web/chart"
	"github.com/kcoord/kcoord/internal/text/table"
)

var functions = template.FuncMap{
	"text": text, "short": short, "sentence": sentence, "number": number, "count": count, "seconds": seconds, "millis": millis,
	"atLeast": atLeast, "exactTime": cli.FormatTime, "partitions": partitions, "owner": cli.FormatOwner, "client": client, "actor": actor, "fenceHeadline": fenceHeadline,
	"tone": tone, "findingTone": findingTone, "findingLabel": findingLabel, "isLagProblem": isLagProblem, "groupLink": groupLink, "txnLink": txnLink,
	"split": strings.Split, "containsAny": strings.ContainsAny, "checkLabel": cli.FormatCheck,
}

// unknown is the text that the page shows in place of a missing number.
const unknown = "–"

// text makes a client's text safe to show. It escapes control characters, and characters that change the writing direction.
func text(s string) string { return table.Plain(cut(s, 2000)) }

// short is like text, for a name in a list.
func short(s string) string { return table.Plain(cut(s, 100)) }

// shortTopic is like short, for a topic in a sentence or a legend.
func shortTopic(s string) string { return table.Plain(cut(s, 40)) }

// cut leaves out the middle of a long text, because ids often differ at their ends.
func cut(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	runes := []rune(s)
	if len(runes) <= limit {
		return s
	}
	return string(runes[:limit/2]) + "…" + string(runes[len(runes)-limit/2:])
}

// sentence turns a message of kcoord into a sentence.
func sentence(s string) string {
	if s != "" && s[0] >= 'a' && s[0] <= 'z' && !strings.HasPrefix(s, "kcoord") {
		s = strings.ToUpper(s[:1]) + s[1:]
	}
	return text(strings.TrimSuffix(s, ".")) + "."
}

// number formats an integer, or a pointer to one.
func number(n any) string {
	value := reflect.Indirect(reflect.ValueOf(n))
	if !value.IsValid() {
		return unknown
	}
	return table.Digits(value.Int())
}

// atLeast formats a sum. If isPartial says that some terms are missing, it appends "+", and shows a sum of 0 as unknown.
func atLeast(n any, isPartial bool) string {
	switch digits := number(n); {
	case !isPartial:
		return digits
	case digits == "0", digits == unknown:
		return unknown
	default:
		return digits + "+"
	}
}

// count returns an integer with its noun, such as "1,200 groups".
func count(n any, noun string) string {
	if number(n) != "1" {
		noun += "s"
	}
	return number(n) + " " + noun
}

func seconds(s *float64) string {
	if s == nil {
		return unknown
	}
	return duration(time.Duration(min(*s, 9e9) * float64(time.Second)))
}

// millis formats a duration in milliseconds, more exactly than duration does.
func millis(ms int64) string {
	if ms < 1000 {
		return fmt.Sprint(ms, " ms")
	} else if ms < 10_000 {
		return fmt.Sprintf("%.3g s", float64(ms/100)/10)
	}
	return duration(time.Duration(ms) * time.Millisecond)
}

func duration(d time.Duration) string { return chart.Seconds(int64(d / time.Second)) }

// enumerate returns "a, b and c".
func enumerate(words []string) string {
	if last := len(words) - 1; last > 0 {
		return strings.Join(words[:last], ", ") + " and " + words[last]
	}
	return strings.Join(words, "")
}

// partitions returns a list such as "orders 0-2,5; payments 1".
func partitions(topics []*adminpb.TopicPartitions) string {
	const most = 5
	var parts []string
	for _, t := range topics[:min(len(topics), most)] {
		parts = append(parts, shortTopic(t.GetTopic())+" "+cut(cli.FormatRanges(t.GetPartitions()), 60))
	}
	if len(topics) > most {
		parts = append(parts, count(len(topics)-most, "more topic"))
	}
	return strings.Join(parts, "; ")
}

// client describes a client in a few words. It returns "" if nothing is known.
func client(principal, id, host string) string {
	who := short(cmp.Or(id, principal))
	if id != "" && principal != "" {
		who += " (" + short(principal) + ")"
	}
	if host == "" {
		return who
	}
	return cmp.Or(who, "a client") + " at " + short(strings.TrimPrefix(host, "/"))
}

// tone returns the CSS class that colors a word. The word is a state, a kind of event or a rule. "Stable" gets no color, because
// a stuck group has that state too.
func tone(word string) string {
	switch word {
	case "CompleteCommit":
		return "good"
	case "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "rebalanced", "gap", "PrepareCommit", "PrepareAbort", "init", "timeout",
		"admin-commit", "in-doubt-commit":
		return "warn"
	case "Dead", "InDoubt", "reset", "rewind", "jump", "offsets-deleted", "offsets-expired", "group-deleted", "group-expired", "commit-refused",
		"init-aborts", "admin", "in-doubt-abort", "refused", "stale", "retired", "offsets-refused":
		return "bad"
	case "Ongoing", "taken", "given-back", "restored":
		return "info"
	}
	return "plain"
}

func groupLink(id string) string { return "group?id=" + url.QueryEscape(id) }
func txnLink(id string) string   { return "transactions?id=" + url.QueryEscape(id) }
