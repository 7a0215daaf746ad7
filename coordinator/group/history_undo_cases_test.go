package group

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// TestUndoCases has accidents that the random stories lack. Offsets of several partitions are written as 10/20. Each step
// begins with a word:
//
//	member CLIENT OFFSET...  a process joins, commits and leaves
//	assign CLIENT OFFSET...  a process commits without joining
//	script CLIENT OFFSET...  like assign, but it fetches no offsets first
//	laptop CLIENT OFFSET     like script, but on another host
//	reset, undo OFFSET       an operator's command
//	start OFFSET             the log starts here
//	wait HOURS
//
// The words restart (of kcoord), reconnect and sample may stand among the offsets of a process. A partition with the offset _ is left out.
func TestUndoCases(t *testing.T) {
	const exact, lists = false, true
	for name, c := range map[string]struct {
		steps   string
		before  string
		refuses bool
	}{
		"a tool joins during a replay":         {"member app 980 990 1000; reset 0; member app 10 20 30; member sarama 800", "30", lists},
		"a consumer seeks during a replay":     {"assign app 1880 1890 1900; reset 0; assign app 10 20 30 900 910 920", "30", lists},
		"a second accident after an undo":      {"member app 80 90 100; reset 1900; undo 100; member app 110 120 130; member console 900", "130", exact},
		"two resets on one connection":         {"member app 10 20; reset 50; member app 100 101 102; assign rdkafka 900 1900", "900", lists},
		"back and forward on one connection":   {"member app 980 990 1000; assign sarama 0 500", "0", lists},
		"a small skip with the members' id":    {"member sarama 10 20; reset 90; member sarama 100 101 102; wait 2; member sarama 115", "102", lists},
		"a reconnection before the accident":   {"assign job 100 101; assign job 102; assign rdkafka 1900", "102", exact},
		"a reconnection after the accident":    {"assign job 100 101 102; reset 900; assign job 901 902; assign job 903", "102", exact},
		"one commit with a new client id":      {"assign job-1 100 101 102; assign adminclient-1 900; assign job-2 901", "102", exact},
		"a modest jump over deleted records":   {"member app 100 200 300; start 350; member app 480 580", "300", lists},
		"a jump after the first commit":        {"member app 100; start 500; member app 1000 1500", "100", lists},
		"retention passes through a burst":     {"assign app 100 101 102; reset 900; assign app 901 902 1100 1101; wait 72; start 1000", "102", lists},
		"retention passes through a usual one": {"assign app 100 200 300; reset 900; assign app 1000 1100; assign app 1200 1300; wait 72; start 1150", "300", exact},
		"a jump with one deleted head":         {"member app 100/100 200/200 300/300 400/400 4800/4800 4900/4900; start 450/0", "400/400", exact},
		"a jump beside retention":              {"member app 100/100 200/200 300/300 400/400 500/4800 600/4900; start 450/0", "400/400", lists},
		"only one partition is overtaken":      {"member app 100/100 200/200 300/300 4800/400 4900/500; start 450/0", "300", exact},
		"a member's burst after the accident":  {"member app 10 20; reset 900; wait 2; member app 910 920 930 5000 5010", "20", exact},
		"each process commits once":            {"member app 10 20; reset 900; member app 910 920; wait 2" + strings.Repeat("; member app +10 +10; member app +10; wait 1", 6), "20", exact},

		"a jump as the second commit":               {"assign app 100 1900 2000 2100", "100", exact},
		"the third commit, far into the log":        {"assign app 900000 900010 905000 905010", "900010", exact},
		"a jump far into the log after a restart":   {"assign app 900000 sample 900010 900020 restart 905000 905010", "900020", exact},
		"a script far into the log after a restart": {"assign app 900000 sample 900010 sample restart; script app 905000", "900010", exact},
		"a small skip long after a restart":         {"assign app 280 290 300 restart; wait 1; laptop app 301", "300", lists},
		"a script before a left-out partition":      {"assign app 100/100 200/200 300/300; laptop other _/310; assign app 400/_ 500/400 600/500", "_/300", lists},
		"a script for a stopped group":              {"assign app 900000 sample sample restart; script app 3000000", "900000", exact},
		"a jump at another partition's pace":        {"assign app 100/10 sample 200/20 restart 300/_ 400/320 500/330", "300/20", exact},
		"a script with a default id":                {"assign rdkafka 100 200 300; script rdkafka 400", "300", lists},
		"a script for one partition":                {"assign app 100/100 200/200 300/300; script app 400/_", "300", lists},
		"a script on another host":                  {"assign app 100 200 300; laptop app 400", "300", lists},
		"a jump after a reconnect":                  {"assign app 100 200 300 reconnect 1900 2000", "300", exact},
		"a script with the consumer's id":           {"assign app 100 200 300; script app 1900", "300", exact},
		"it skips one record":                       {"assign app 280 290 300; script app 301", "300", lists},
		"it skips a usual step later":               {"assign app 100 200 300; wait 1; script app 400", "300", lists},
		"it fetches, and skips a usual step":        {"assign app 100 200 300; assign app 400", "300", lists},
		"a job starts behind deleted records":       {"assign app 100 200 300; start 350; assign app 480 580", "300", lists},
		"a member's jump after a restart":           {"member app 100 200 300 restart 5000 5100", "300", lists},
		"a jump after two restarts":                 {"assign app 100 200 restart 300 400 restart 5000 5100", "400", exact},
		"a later partition jumps":                   {"assign app 100/100 200/200 restart 300/_ 400/5000 500/5100", "300/200", exact},
		"a slow partition jumps":                    {"assign app 90000/10 180000/20 restart 270000/_ 360000/5000 450000/5010", "270000/20", exact},
		"ordinary work after a restart":             {"assign app 100 200; reset 900; assign app 1000 1100 restart 9000 17000 25000", "200", exact},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory(t.Fatalf, 0)
			s.ends, s.starts, s.before = make([]int64, 2), make([]int64, 2), s.offsets(c.before)
			for step := range strings.SplitSeq(c.steps, "; ") {
				s.play(strings.Fields(step))
			}
			s.check()
			if s.wasRefused != c.refuses {
				s.fail("undo has refused: %t", s.wasRefused)
			}
		})
	}
}

// offsets reads a number for each partition. With a plus sign, it is added to the partition's offset.
func (s *story) offsets(word string) map[int32]int64 {
	offsets := map[int32]int64{}
	for p, text := range strings.Split(word, "/") {
		if text == "_" {
			continue
		}
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			s.fail("%v", err)
		}
		if text[0] == '+' {
			n += s.stored(int32(p))
		}
		offsets[int32(p)] = n
	}
	return offsets
}

func (s *story) play(words []string) {
	s.h.Advance(time.Second)
	switch words[0] {
	case "member", "assign", "script":
		t := &task{client: words[1], connection: s.connect()}
		if words[0] != "script" {
			t.connection |= history.HasFetched
		}
		s.tasks = []*task{t}
		if words[0] == "member" {
			s.join(t)
			defer s.leave(t)
		}
		for _, word := range words[2:] {
			s.h.Advance(time.Second)
			switch word {
			case "restart":
				s.restart()
			case "sample":
				s.advance(time.Minute)
			case "reconnect":
				s.reconnect()
			default:
				s.commit(t, s.offsets(word), false)
			}
		}
	case "laptop":
		s.commit(&task{client: words[1], connection: s.connect()}, s.offsets(words[2]), false)
	case "reset", "undo":
		r := SetOffsets{Group: "g", By: history.Actor{User: "bob"}, Changes: []OffsetChange{{Topic: "t", Expected: s.stored(0), New: s.offsets(words[1])[0]}}}
		if words[0] == "undo" {
			r.Detail = history.Undone.Phrase()
		}
		s.ask(r)
	case "start":
		s.startsMoved = s.h.Now
		for p, start := range s.offsets(words[1]) {
			s.starts[p] = start
		}
	case "wait":
		s.advance(time.Duration(s.offsets(words[1])[0]) * time.Hour)
	default:
		s.fail("unknown step %q", words[0])
	}
}
