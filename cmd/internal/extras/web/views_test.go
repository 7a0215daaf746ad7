package web

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/server/httpaccess"
)

// inBubble runs a test with fake time, which begins at midnight.
func inBubble(t *testing.T, test func(*harness)) {
	synctest.Test(t, func(t *testing.T) { test(newHarness(t, onLoopback)) })
}

func ago(d time.Duration) int64 { return time.Now().Add(-d).UnixMilli() }

func TestNowAsksForOnePage(t *testing.T) {
	h := newHarness(t, onLoopback)
	h.answers["SurveyGroups"] = func(_ context.Context, req any) (proto.Message, error) {
		r := req.(*pb.SurveyGroupsRequest)
		return &pb.SurveyGroupsResponse{Matches: 100_001, Groups: []*pb.ListedGroup{{Group: fmt.Sprintf("[%s %s %d %d]", r.Search, r.Sort, r.Skip, r.Limit)}}}, nil
	}
	h.get("/?wait&page=-1&sort=nonsense").expect(200, "[ lag 0 25]", "1 to 25 of 100,001")
	h.get("/?wait&page=99999999999").expect(200, "[ lag 100000 25]", "100,001 to 100,001 of")
	r := h.get("/?wait=true&page=3&sort=name&q=a%26b")
	r.expect(200, "[a&b name 50 25]")
	if !strings.Contains(r.html, `rel="next" href="?page=4&amp;q=a%26b&amp;sort=name&amp;wait=true#groups"`) {
		t.Errorf("the link to the next page lacks the search: %s", r.html)
	}
}

func TestMissingParts(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.health = "the broker does not respond"
		h.answers["ListGroupLag"] = never
		h.answers["DescribeGroups"] = func(ctx context.Context, req any) (proto.Message, error) {
			if req.(*pb.DescribeGroupsRequest).Offsets {
				return never(ctx, req)
			}
			return &pb.DescribeGroupsResponse{Groups: []*pb.DescribedGroup{{State: "Stable"}}}, nil
		}
		timeout, cancel := context.WithTimeout(context.Background(), time.Second/2)
		defer cancel()
		h.get("/group?id=a").expect(200, "The broker does not respond. Loading the lag and the offsets…", "State Stable")
		if timeout.Err() != nil {
			h.t.Error("the view has waited for the broker")
		}
		h.get("/group?id=a&wait=true").expect(200, "Cannot show the lag and the offsets: the broker does not respond.", "State Stable")

		h.health = ""
		h.answers["ListGroupLag"] = nil
		h.answers["DescribeGroups"] = func(ctx context.Context, req any) (proto.Message, error) {
			if !req.(*pb.DescribeGroupsRequest).Offsets {
				return &pb.DescribeGroupsResponse{Groups: []*pb.DescribedGroup{{State: "Stable"}}}, nil
			}
			select {
			case <-time.After(3 * time.Second):
				return &pb.DescribeGroupsResponse{Groups: []*pb.DescribedGroup{{Offsets: []*pb.PartitionOffset{{Topic: "orders"}}}}}, nil
			case <-ctx.Done():
				return never(ctx, req)
			}
		}
		timeout, cancel = context.WithTimeout(context.Background(), time.Second/2)
		defer cancel()
		h.get("/group?id=a").expect(200, "Loading the offsets…", "State Stable", "!Cannot show")
		if timeout.Err() != nil {
			h.t.Error("the view has waited for a slow broker")
		}
		h.get("/group?id=a&wait=true").expect(200, "orders 1 partition", "!Loading")

		for _, method := range []string{"SurveyGroups", "DescribeGroups", "ListGroupEvents", "ListGroupLag", "ListEvents", "ListOpenTransactions", "ListFences", "DescribeVersions"} {
			h.answers[method] = func(context.Context, any) (proto.Message, error) {
				return nil, status.Error(codes.Unavailable, "no leader")
			}
		}
		for _, path := range []string{"/", "/group?id=a", "/events", "/transactions", "/versions?to=3.0"} {
			h.get(path).expect(200, ": no leader.", "!Nothing needs attention", "!no groups yet", "!no such group", "!No transaction is open")
		}
	})
}

// TestViewsOpenWithoutAnswers lets one call after another hang.
func TestViewsOpenWithoutAnswers(t *testing.T) {
	for path, methods := range map[string][]string{
		"/":                  {"SurveyGroups", "ListDeletedGroups", "ListOpenTransactions", "ListQuarantined", "DescribeVersions", "DescribeQuorum"},
		"/group?id=a":        {"DescribeGroups", "ListGroupLag", "ListGroupEvents", "PlanRestore"},
		"/transactions":      {"ListOpenTransactions", "ListFences", "ListMemberChecks"},
		"/records?group=a":   {"ListRecords"},
		"/transactions?id=a": {"ExplainTransaction"},
		"/events":            {"ListEvents"},
		"/versions":          {"DescribeVersions"},
	} {
		for _, method := range methods {
			inBubble(t, func(h *harness) {
				h.answers["ListGroupEvents"] = events(&pb.GroupEvent{AtMs: ago(time.Minute), Kind: "reset"})
				h.answers[method] = never
				timeout, cancel := context.WithTimeout(context.Background(), time.Second/2)
				defer cancel()
				h.get(path).expect(200, "Loading ", "!Cannot show", "!Nothing needs attention", "!kcoord offsets undo")
				if timeout.Err() != nil {
					h.t.Errorf("%s has waited for %s", path, method)
				}
			})
		}
	}
}

func TestRendersAreBounded(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["SurveyGroups"] = never
		for range maxRenders {
			go h.get("/?wait")
		}
		synctest.Wait()
		h.get("/versions").expect(http.StatusServiceUnavailable, "try again")
		h.get("/page.css").expect(200)
		<-time.After(time.Minute)
		h.get("/versions").expect(200)
	})
}

// events answers ListGroupEvents like the admin API.
func events(all ...*pb.GroupEvent) answer {
	return func(_ context.Context, req any) (proto.Message, error) {
		r := req.(*pb.ListGroupEventsRequest)
		return &pb.ListGroupEventsResponse{Events: slices.DeleteFunc(slices.Clone(all), func(e *pb.GroupEvent) bool {
			return e.AtMs < r.SinceMs || r.UntilMs != 0 && e.AtMs > r.UntilMs || !slices.Contains(r.Kinds, e.Kind)
		})}, nil
	}
}

func described(g *pb.DescribedGroup) answer {
	return with(&pb.DescribeGroupsResponse{Groups: []*pb.DescribedGroup{g}})
}

// TestGroupAsksForChangesOnce counts the calls for which the admin API judges the whole history.
func TestGroupAsksForChangesOnce(t *testing.T) {
	inBubble(t, func(h *harness) {
		var judged atomic.Int64
		list := events(
			&pb.GroupEvent{AtMs: ago(day), Kind: "offsets-deleted"}, &pb.GroupEvent{AtMs: ago(3 * time.Minute), Kind: "reset"},
			&pb.GroupEvent{AtMs: ago(2 * time.Minute), Kind: "commit-refused"}, &pb.GroupEvent{AtMs: ago(time.Minute), Kind: "taken"},
		)
		h.answers["ListGroupEvents"] = func(ctx context.Context, req any) (proto.Message, error) {
			if slices.Contains(req.(*pb.ListGroupEventsRequest).Kinds, "reset") {
				judged.Add(1)
			}
			return list(ctx, req)
		}
		r := h.get("/group?id=a")
		r.expect(200, "Offsets were reset 3 min ago", "!offsets deleted", "!Older events")
		if !regexp.MustCompile(`History .* taken .* commit refused .* reset`).MatchString(r.text()) || judged.Load() != 1 {
			h.t.Errorf("after %d calls: %s", judged.Load(), r.text())
		}
	})
}

func TestGroupWarnsOfMissingEvents(t *testing.T) {
	h := newHarness(t, onLoopback)
	h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Stable"})
	h.get("/group?id=a&wait=true").expect(200, "!first read")
	h.answers["ListGroupEvents"] = with(&pb.ListGroupEventsResponse{Warnings: []string{"the first read is at 40 % of <log>"}})
	h.get("/group?id=a&wait=true").expect(200, "The first read is at 40 % of <log>.")
}

func TestLinesBeginBeforeTheRange(t *testing.T) {
	inBubble(t, func(h *harness) {
		h.answers["DescribeGroups"] = described(&pb.DescribedGroup{State: "Empty", Offsets: []*pb.PartitionOffset{{Topic: "orders", Offset: 7}}})
		h.answers["ListGroupEvents"] = events(&pb.GroupEvent{AtMs: ago(day), Kind: "progress", Changes: []*pb.OffsetMove{{Topic: "orders", After: new(int64(7))}}})
		if r := h.get("/group?id=idle"); !strings.Contains(r.html, `d="M0.00 100.00V100.00H100.00V100.00"`) {
			h.t.Errorf("an idle group has no flat line: %s", r.html)
		}
		h.answers["ListGroupEvents"] = with(&pb.ListGroupEventsResponse{HistoryOff: true})
		h.get("/group?id=idle").expect(200, "history.enable=true", "orders 1 partition, lag – 0 7", "!Over time")
	})
}

func TestLargeGroup(t *testing.T) {
	inBubble(t, func(h *harness) {
		g := &pb.DescribedGroup{State: "Stable"}
		for p := range int32(1000) {
			g.Offsets = append(g.Offsets, &pb.PartitionOffset{Topic: "orders", Partition: p, Offset: 5, Lag: new(int64(p))})
		}
		for m := range int32(500) {
			g.Members = append(g.Members, &pb.Member{MemberId: fmt.Sprintf("m%03d", m), ClientId: fmt.Sprint("c", m), Assignment: []*pb.TopicPartitions{{Topic: "orders", Partitions: []int32{2 * m, 2*m + 1}}}})
		}
		h.answers["DescribeGroups"] = described(g)
		r := h.get("/group?id=a&members=20")
		r.expect(200, "Lag 499,500", "orders, sum of 1,000 partitions", "Client orders 1,000 partitions, lag 499,500 999 5 – 999 – c499", "1 to 25 of 1,000", "1 to 12 of 500", "m499 c499 orders 998-999 476 to 500 of 500")
		if len(r.html) > 50_000 {
			h.t.Errorf("the view has %d bytes", len(r.html))
		}
	})
}

// fill sets each field of a message, so that a view shows all that it can. Fields that kcoord chooses get real values.
func fill(m protoreflect.Message, hostile string) proto.Message {
	own := map[protoreflect.Name]string{"kind": "reset", "state": "Ongoing", "metadata_version": "4.0", "owner": "kcoord", "moving_to": "broker", "from": "4.0", "to": "3.0", "feature": "f", "version": "v", "why": "w"}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		var value protoreflect.Value
		switch {
		case f.IsMap(), f.Name() == "error_code", f.Name() == "progress":
			continue
		case f.Kind() == protoreflect.MessageKind && f.IsList():
			fill(m.Mutable(f).List().AppendMutable().Message(), hostile)
			continue
		case f.Kind() == protoreflect.MessageKind:
			fill(m.Mutable(f).Message(), hostile)
			continue
		case f.Kind() == protoreflect.StringKind && own[f.Name()] != "":
			value = protoreflect.ValueOf(own[f.Name()])
		case f.Kind() == protoreflect.StringKind:
			value = protoreflect.ValueOf(hostile)
		case f.Kind() == protoreflect.Int64Kind:
			value = protoreflect.ValueOf(int64(1))
		case f.Kind() == protoreflect.Int32Kind:
			value = protoreflect.ValueOf(int32(1))
		default:
			continue
		}
		if f.IsList() {
			m.Mutable(f).List().Append(value)
		} else {
			m.Set(f, value)
		}
	}
	return m.Interface()
}

// fillAnswers makes each string in the answers equal to text.
func (h *harness) fillAnswers(text string) {
	for _, resp := range []proto.Message{
		&pb.SurveyGroupsResponse{}, &pb.ListDeletedGroupsResponse{}, &pb.ListOpenTransactionsResponse{}, &pb.ListQuarantinedResponse{},
		&pb.ListQuarantinedTransactionsResponse{}, &pb.DescribeVersionsResponse{}, &pb.DescribeQuorumResponse{}, &pb.DescribeGroupsResponse{},
		&pb.ListEventsResponse{}, &pb.ListInDoubtResponse{},
		&pb.ListGroupLagResponse{}, &pb.ListGroupEventsResponse{}, &pb.ListFencesResponse{}, &pb.ExplainTransactionResponse{}, &pb.PlanDowngradeResponse{},
		&pb.PlanRestoreResponse{}, &pb.ListMemberChecksResponse{},
	} {
		h.answers[strings.TrimSuffix(string(proto.MessageName(resp).Name()), "Response")] = with(fill(resp.ProtoReflect(), text))
	}
}

func TestNamesStayText(t *testing.T) {
	const hostile = "<x-tag a='\"\u202e\x1b\x00>"
	h := newHarness(t, onLoopback)
	h.fillAnswers(hostile)
	h.answers["ListRecords"] = listed(storedOffset(t, 0, hostile+"\xff"), &pb.StoredRecord{Key: []byte(hostile), Value: []byte(hostile)})
	name := url.QueryEscape(hostile + "\xff")
	for _, path := range []string{"/", "/?q=" + name, "/events?q=" + name, "/group?id=" + name, "/group?partition=1&topic=" + name, "/transactions", "/transactions?id=" + name, "/versions?to=3.0", "/versions?to=" + name, "/records?group=" + name, "/records?transactional-id=" + name} {
		request := request(path)
		request.Header.Set("Kcoord-Update", "true")
		r := h.serve(request)
		isOdd := func(r rune) bool { return r != '\n' && !strconv.IsPrint(r) }
		if i := max(strings.Index(r.html, "<x-tag"), strings.IndexFunc(r.html, isOdd), strings.Index(r.html, "ZgotmplZ")); i >= 0 {
			t.Errorf("%s contains %q", path, r.html[max(i-80, 0):i+10])
		}
		if r.status >= 500 || strings.Contains(r.html, "data-incomplete") || !strings.Contains(r.html, "&lt;x-tag") {
			t.Errorf("%s: status %d: %s", path, r.status, r.text())
		}
	}
}

// TestAdviceReachesThisKcoord puts a command into each text that the server writes.
func TestAdviceReachesThisKcoord(t *testing.T) {
	const advice = "see kcoord quorum describe"
	h := newHarness(t, httpaccess.Access{Address: netip.MustParseAddrPort("127.0.0.1:7"), Host: "127.0.0.1"})
	h.health = advice
	h.fillAnswers("name")
	for _, answer := range h.answers {
		if resp, err := answer(t.Context(), nil); err == nil {
			setProse(resp.ProtoReflect(), advice)
		}
	}
	command := regexp.MustCompile(`kcoord (groups|offsets|txns|quorum|upgrade) .*?(Copy|$|\. )`)
	for _, path := range []string{"/?wait", "/events?wait", "/group?wait&id=name", "/transactions?wait", "/transactions?wait&id=name", "/versions?wait"} {
		for _, shown := range command.FindAllString(h.get(path).text(), -1) {
			if !strings.Contains(shown, "--admin 127.") {
				t.Errorf("%s shows %q", path, shown)
			}
		}
	}
}

// setProse sets the fields of a filled message that hold the server's own words.
func setProse(m protoreflect.Message, text string) {
	isProse := regexp.MustCompile(`^(text|words|pending|error|note|problem|incomplete|warnings|next_step|sampled|.*unknown)$`).MatchString
	for f, v := range m.Range {
		switch {
		case f.Kind() == protoreflect.MessageKind && f.IsList():
			setProse(v.List().Get(0).Message(), text)
		case f.Kind() == protoreflect.MessageKind:
			setProse(v.Message(), text)
		case f.Kind() != protoreflect.StringKind || !isProse(string(f.Name())):
		case f.IsList():
			v.List().Set(0, protoreflect.ValueOf(text))
		default:
			m.Set(f, protoreflect.ValueOf(text))
		}
	}
}

func TestPlansRunInTheBackground(t *testing.T) {
	inBubble(t, func(h *harness) {
		steps := make(chan *pb.PlanDowngradeResponse)
		h.answers["DescribeVersions"] = with(&pb.DescribeVersionsResponse{MetadataVersion: "4.0-IV0"})
		h.answers["PlanDowngrade"] = func(ctx context.Context, req any) (proto.Message, error) {
			select {
			case step := <-steps:
				if step == nil {
					return nil, status.Error(codes.Unavailable, "the leader changed")
				}
				return step, nil
			case <-ctx.Done():
				return never(ctx, req)
			}
		}
		send := func(step *pb.PlanDowngradeResponse) { steps <- step; synctest.Wait() }
		finished := &pb.PlanDowngradeResponse{Step: &pb.PlanDowngradeResponse_Plan{Plan: &pb.DowngradePlan{From: "4.0", To: "3.0"}}}
		h.get("/versions").expect(200, "3.93.8", "!reading")
		h.get("/versions?to=nonsense").expect(http.StatusBadRequest, "nonsense")
		h.get("/versions?to=3.0").expect(200, "kcoord is reading its records")
		send(&pb.PlanDowngradeResponse{Step: &pb.PlanDowngradeResponse_Progress{Progress: &pb.PlanProgress{ShardsDone: 7, Shards: 100, Records: 5000}}})
		h.get("/versions?to=3.0").expect(200, "5,000 records in 7 of 100 shards")
		h.get("/versions?to=3.1").expect(200, "The plan waits")
		update := func() response {
			r := request("/versions?to=3.0")
			r.Header.Set("Kcoord-Update", "true")
			return h.serve(r)
		}
		<-time.After(10 * time.Second)
		send(finished)
		update().expect(200, "A downgrade from 4.0 to 3.0 loses nothing", "is 10 s old", "kcoord downgrade --to 3.0")
		h.get("/versions?to=3.0&reload=true").expect(200, "loses nothing")

		<-time.After(time.Minute) // an open view pauses between two plans
		update().expect(200, "As of 1 min 10 s ago, a downgrade")
		<-time.After(50 * time.Second)
		update().expect(200, "As of 2 min ago, a downgrade")
		send(finished)
		update().expect(200, "A downgrade", "is 0 s old")

		h.get("/versions?to=3.0").expect(200, "reading", "!loses nothing") // a new visit
		update().expect(200, "reading", "!loses nothing")
		send(finished)
		<-time.After(time.Hour) // the view was hidden
		update().expect(200, "reading", "!loses nothing")
		send(nil)
		update().expect(200, "The leader changed.")
		<-time.After(planBackoff)
		update().expect(200, "reading")
		send(finished)
		update().expect(200, "is 0 s old")

		h.answers["DescribeVersions"] = with(&pb.DescribeVersionsResponse{MetadataVersion: "3.9-IV0", Epoch: 1})
		h.get("/versions?to=3.0").expect(200, "reading") // Close ends this plan
	})
}

func TestVersionsShowWhatADowngradeHasLost(t *testing.T) {
	inBubble(t, func(h *harness) {
		rewrite := &pb.Rewrite{From: "4.0-IV0", To: "3.9-IV0", Checkpoint: "/data/one", Report: "/data/lost.jsonl", Lost: map[string]int64{"members": 2}}
		versions := &pb.DescribeVersionsResponse{MetadataVersion: "3.9-IV0", Rewrite: rewrite}
		h.answers["DescribeVersions"] = with(versions)
		h.answers["PlanDowngrade"] = with(&pb.PlanDowngradeResponse{Step: &pb.PlanDowngradeResponse_Plan{Plan: &pb.DowngradePlan{From: "3.9-IV0", To: "3.9-IV0"}}})
		h.get("/versions?to=3.9").expect(200, "has lost data", "members: 2 records", "/data/lost.jsonl", "kcoord downgrade restore /data/one",
			"already at 3.9-IV0", "!loses nothing")
		versions.MetadataVersion = "4.0-IV0" // after an upgrade
		h.get("/versions").expect(200, "has lost data", "the checkpoint /data/one", "!downgrade restore")
		versions.MetadataVersion, rewrite.UnderWay = "3.9-IV0", true
		h.get("/versions").expect(200, "is running", "members: 2 records", "the checkpoint /data/one", "!downgrade restore")
		rewrite.UnderWay, rewrite.Lost = false, nil
		h.get("/versions").expect(200, "The last downgrade", "!lost", "!downgrade restore")
	})
}

func TestVersionsMarkForceAndShowTheCluster(t *testing.T) {
	h := newHarness(t, onLoopback)
	h.answers["DescribeVersions"] = with(&pb.DescribeVersionsResponse{MetadataVersion: "3.9-IV0", ClusterMetadataVersion: new("4.1-IV1")})
	r := h.get("/versions?wait")
	r.expect(200, "metadata.version of kcoord 3.9-IV0 metadata.version of the cluster 4.1-IV1")
	if !strings.Contains(r.html, `?to=3.8">`) || !strings.Contains(r.html, `?to=2.0" class="force"`) {
		t.Errorf("want a mark on 2.0, and none on 3.8: %s", r.html)
	}
	h.watchesOnly = true
	h.get("/versions?wait").expect(200, "metadata.version of the cluster 4.1-IV1", "!3.9-IV0", "!Choose a release")
	h.answers["DescribeVersions"] = with(&pb.DescribeVersionsResponse{ClusterMetadataVersion: new("")})
	h.get("/versions?wait").expect(200, "of the cluster unknown")
	h.answers["DescribeVersions"] = nil
	h.get("/versions?wait").expect(200, "!of the cluster")
}
