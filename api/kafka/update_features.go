package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-multierror"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/featureupdate"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/metadataversion"
)

// UpdateFeatures has these versions:
//
//	0  AllowDowngrade (KIP-584), which stands for a safe downgrade
//	1  upgrade types, and ValidateOnly (KIP-778)
//	2  no results for single features (KIP-1022)

// updateClusterFeatures handles UpdateFeatures requests in front of a broker.
func (c *directConn) updateClusterFeatures(k *call.Call, body []byte) error {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.Version = k.Version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	resp, err := c.forwardFeatures(k, req)
	if err == nil {
		k.CountError(resp.ErrorCode)
		k.CompleteWith(resp)
	}
	return err
}

// forwardFeatures forwards a request to the cluster, unless the features.Guard refuses it. That guard keeps the version of
// kcoord's records consistent with the cluster's feature levels.
func (c *directConn) forwardFeatures(k *call.Call, req *kmsg.UpdateFeaturesRequest) (*kmsg.UpdateFeaturesResponse, error) {
	_, last, err := c.BrokerVersions(kmsg.UpdateFeatures)
	switch {
	case errors.Is(err, kerr.UnsupportedVersion), err == nil && last < 1:
		return featureupdate.Refuse(req, kerr.UnsupportedVersion, "Brokers before Kafka 3.3 have no features that can be changed."), nil
	case err != nil:
		return nil, err
	}
	by, err := c.Caller()
	if err != nil {
		return nil, err
	}
	req.Version = min(req.Version, last)
	h := featureupdate.Handler{Guard: c.srv.o.Features, By: by, Forward: k.ForwardAsIs, AwaitShown: c.srv.awaitShown}
	if c.greeting.Versions != nil { // ask again, because the stored ApiVersions response has no feature levels
		resp, err := c.AskBroker().Ask(c.greeting.Request())
		if err != nil {
			return nil, err
		}
		h.Before = resp.(*kmsg.ApiVersionsResponse)
	}
	return h.Handle(c.Context(), req)
}

// awaitShown waits until all ports of this node announce the feature levels that r has requested, or until ctx ends.
func (s *Server) awaitShown(ctx context.Context, r features.Request) {
	up := s.o.Upstream
	for {
		isShown := r.IsShownBy(up.Versions())
		for _, id := range up.Live() {
			n := up.Node(id)
			n.Lost() // starts a check
			isShown = isShown && (n.Down(ctx) != nil || r.IsShownBy(n.Versions(ctx)))
		}
		if isShown {
			return
		}
		up.Topics().ChangedByName(nil, false) // starts a refresh
		if wait.Sleep(ctx, 50*time.Millisecond) != nil {
			return
		}
	}
}

// updateOwnFeatures handles an UpdateFeatures request by changing only the features of kcoord's own records. As in Kafka, either
// all updates are made or none. A safe downgrade is backward compatible and loses no stored data. An unsafe downgrade is forced.
// The client gets the response once the finalized version has changed. kcoord rewrites the records later.
//
// Only kcoord dev does this, because its embedded broker has no features.
func (s *Server) updateOwnFeatures(k *call.Call, req *kmsg.UpdateFeaturesRequest) error {
	c := k.Conn
	if !k.Authorize(access.ClusterAlter, access.Cluster, updateFeaturesResponse) {
		return nil
	}
	by, err := c.Caller()
	if err != nil {
		return err
	}
	v := s.o.Versions
	if v == nil {
		k.CompleteWith(&kmsg.UpdateFeaturesResponse{ErrorCode: kerr.UnsupportedVersion.Code})
		return nil
	}
	k.Respond = updateFeaturesResponse
	u := featureUpdate{req: req, reasons: map[string]string{}, code: kerr.InvalidUpdateVersion.Code}
	change, refused := u.plan(v.Finalized())
	if refused {
		k.Complete(u, nil)
		return nil
	}
	change.By = by
	ctx := c.Context()
	go k.Guard(func() { // Change reads all stored records, which can take long
		ctx, cancel := context.WithTimeout(ctx, max(time.Duration(req.TimeoutMillis)*time.Millisecond, time.Second))
		defer cancel()
		_, err := v.Change(ctx, change)
		k.Complete(u.withResult(err), nil)
	})
	return nil
}

// featureUpdate collects the result of a request.
type featureUpdate struct {
	req         *kmsg.UpdateFeaturesRequest
	mainFeature string            // the feature that gets the error if the whole change fails
	reasons     map[string]string // why a feature is refused
	code        int16             // error code for the response, if an update is refused
}

func (u *featureUpdate) refuse(feature, format string, args ...any) {
	if _, already := u.reasons[feature]; !already {
		u.reasons[feature] = fmt.Sprintf(format, args...)
	}
}

// plan turns the request into a change of the finalized version. Its second result is true if one of the requested updates is
// invalid.
func (u *featureUpdate) plan(now upgrade.Finalized) (c upgrade.Change, refused bool) {
	to := now
	named := map[string]bool{}
	c.DryRun, c.Force = u.req.ValidateOnly, featureupdate.IsForced(u.req)
	for i := range u.req.FeatureUpdates {
		f := &u.req.FeatureUpdates[i]
		kind := featureupdate.TypeOf(u.req.Version, f)
		switch {
		case named[f.Feature]:
			u.refuse(f.Feature, "The request contains the feature twice.")
		case kind < featureupdate.Upgrade || kind > featureupdate.UnsafeDowngrade:
			u.refuse(f.Feature, "The controller does not support the given upgrade type.")
		case f.MaxVersionLevel < 0:
			u.refuse(f.Feature, "A feature version cannot be less than 0.")
		default:
			u.planFeature(f, kind, now, &to)
		}
		named[f.Feature] = true
	}
	for f, level := range to.Levels.Lowered(to.Version) { // a downgrade also lowers the features that the new version does not support
		if to.Version < now.Version && !named[metadataversion.Feature(f).String()] {
			to.Levels[f] = level
		}
	}
	c.To = to.Target()
	if err := to.Levels.Check(to.Version); err != nil {
		u.refuse(u.mainFeature, "%s", errorText(err))
	}
	return c, len(u.reasons) > 0
}

// planFeature adds the update of one feature to a planned version.
func (u *featureUpdate) planFeature(f *kmsg.UpdateFeaturesRequestFeatureUpdate, kind int8, now upgrade.Finalized, to *upgrade.Finalized) {
	feature, known := metadataversion.FeatureByName(f.Feature)
	var current int16
	switch {
	case f.Feature == metadataversion.FeatureName:
		v, exists := metadataversion.FromLevel(f.MaxVersionLevel)
		if !exists {
			u.refuse(f.Feature, "The level does not exist: valid levels are from %d to %d.", metadataversion.LowestLevel.Level(), metadataversion.Latest.Level())
			return
		}
		current, to.Version = now.Version.Level(), v
	case known:
		if f.MaxVersionLevel > feature.Highest() {
			u.refuse(f.Feature, "The level does not exist: valid levels are from 0 to %d.", feature.Highest())
			return
		}
		current, to.Levels[feature] = now.Levels[feature], f.MaxVersionLevel
	default:
		u.refuse(f.Feature, "There is no such feature.")
		return
	}
	if u.mainFeature == "" || f.Feature == metadataversion.FeatureName {
		u.mainFeature = f.Feature
	}
	switch {
	case f.MaxVersionLevel < current && kind == featureupdate.Upgrade:
		u.refuse(f.Feature, "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.")
	case f.MaxVersionLevel > current && kind != featureupdate.Upgrade:
		u.refuse(f.Feature, "Can't downgrade to a newer version.")
	}
}

// withResult returns a copy of u that includes the outcome of the feature change. If err is not nil, the copy refuses the update
// and gives the reason.
func (u featureUpdate) withResult(err error) featureUpdate {
	var lossy *upgrade.LossyError
	switch {
	case err == nil:
	case errors.As(err, &lossy):
		var reasons []string
		if groups := lossy.Plan.NameConsumerGroups(20); groups != "" {
			reasons = append(reasons, groups)
		}
		for _, r := range lossy.Plan.Reasons() {
			reasons = append(reasons, r.Error())
		}
		refusal := lossy.Plan.Refusal()
		if reasons != nil {
			refusal += ": " + strings.Join(reasons, "; ")
		}
		u.refuse(u.mainFeature, "Refusing to perform the requested downgrade because %s. To downgrade anyway, add --unsafe.", refusal)
	default:
		if errors.Is(err, context.DeadlineExceeded) {
			u.code = kerr.RequestTimedOut.Code
		} else if !errors.Is(err, upgrade.ErrRewriting) && !errors.Is(err, upgrade.ErrUnsupported) {
			u.code = kerr.FeatureUpdateFailed.Code
		}
		u.refuse(u.mainFeature, "%s", errorText(err))
	}
	return u
}

// updateFeaturesResponse reports the first refused feature. All other features fail with the same message.
func updateFeaturesResponse(k *call.Call, resp group.Response, err error) kmsg.Response {
	out := kmsg.NewPtrUpdateFeaturesResponse()
	if err != nil {
		if out.ErrorCode = call.Code(err); out.ErrorCode == kerr.ClusterAuthorizationFailed.Code {
			out.ErrorMessage = new("Request UpdateFeatures needs ALTER permission.")
		}
		k.CountError(out.ErrorCode)
		return out
	}
	u := resp.(featureUpdate)
	first := ""
	for i := range u.req.FeatureUpdates {
		f := &u.req.FeatureUpdates[i]
		why, failed := u.reasons[f.Feature]
		if failed && first == "" {
			first = fmt.Sprintf("Invalid update version %d for feature %s. %s", f.MaxVersionLevel, f.Feature, why)
			k.CountError(u.code)
		}
	}
	if first == "" {
		out.ErrorMessage = new(string)
	} else {
		first = "The update failed for all features since the following feature had an error: " + first
		if k.Version >= 2 {
			out.ErrorCode, out.ErrorMessage = u.code, &first
		}
	}
	for i := range u.req.FeatureUpdates {
		r := kmsg.NewUpdateFeaturesResponseResult()
		r.Feature, r.ErrorMessage = u.req.FeatureUpdates[i].Feature, new(string)
		if first != "" {
			r.ErrorCode, r.ErrorMessage = u.code, &first
		}
		out.Results = append(out.Results, r)
	}
	return out
}

// errorText returns an error on one line. Several errors are separated by semicolons.
func errorText(err error) string {
	if all, ok := errors.AsType[*multierror.Error](err); ok {
		var texts []string
		for _, e := range all.Errors {
			texts = append(texts, e.Error())
		}
		return strings.Join(texts, "; ")
	}
	return strings.Join(strings.Fields(err.Error()), " ")
}
