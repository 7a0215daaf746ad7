// Package featureupdate forwards UpdateFeatures requests to the cluster. It calls a features.Guard before and after the cluster
// gets each request.
package featureupdate

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/internal/model/features"
)

// Types of an update (KIP-778).
const (
	Upgrade         = 1
	SafeDowngrade   = 2
	UnsafeDowngrade = 3
)

// TypeOf returns the type of an update. Version 0 has only AllowDowngrade (KIP-584), which stands for a safe downgrade.
func TypeOf(version int16, f *kmsg.UpdateFeaturesRequestFeatureUpdate) int8 {
	switch {
	case version > 0:
		return f.UpgradeType
	case f.AllowDowngrade:
		return SafeDowngrade
	}
	return Upgrade
}

// IsForced reports whether a request has downgrades, and all of them are unsafe.
func IsForced(req *kmsg.UpdateFeaturesRequest) bool {
	has := map[int8]bool{}
	for i := range req.FeatureUpdates {
		has[TypeOf(req.Version, &req.FeatureUpdates[i])] = true
	}
	return has[UnsafeDowngrade] && !has[SafeDowngrade]
}

// Handler handles the requests of one client.
type Handler struct {
	Guard features.Guard
	By    audit.Caller
	// Forward sends a request to the broker with the client's identity. The broker must serve version 1.
	Forward func(kmsg.Request) (kmsg.Response, error)
	// Before is a broker's ApiVersions response from just before the request. It may be nil.
	Before *kmsg.ApiVersionsResponse
	// AwaitShown waits until this node announces the feature levels that r requests, or until ctx ends.
	AwaitShown func(ctx context.Context, r features.Request)
}

// maxShowWait limits how long the response waits for the brokers to learn about a change.
const maxShowWait = 3 * time.Second

// Handle returns the response to a request. If it returns an error, it is unknown whether the cluster has accepted the request.
func (h Handler) Handle(ctx context.Context, req *kmsg.UpdateFeaturesRequest) (*kmsg.UpdateFeaturesResponse, error) {
	// End every wait in this function before the client's timeout. A client that times out sends the request again, and never
	// shows the first answer to its user.
	timeout, began := max(time.Duration(req.TimeoutMillis)*time.Millisecond, time.Second), time.Now()
	until := func(percent time.Duration) time.Duration { return timeout/100*percent - time.Since(began) }

	resp, err := h.Forward(validationOf(req))
	if err != nil {
		return nil, err
	}
	validated := resp.(*kmsg.UpdateFeaturesResponse)
	if code, _ := errorOf(validated); code != 0 || len(req.FeatureUpdates) == 0 {
		return failAll(validated), nil
	}

	r, step := h.requestOf(req), features.Begin
	if req.ValidateOnly {
		step = features.Check
	}
	switch refusal, err := h.Guard.Do(ctx, features.Call{Step: step, Request: r, Timeout: until(70)}); {
	case err != nil: // clients retry after this code
		return Refuse(req, kerr.NotController, "Nothing was changed, because kcoord could not check the request. Its log, or that of its quorum's leader, has the cause."), nil
	case refusal != "":
		return Refuse(req, kerr.InvalidUpdateVersion, refusal), nil
	case req.ValidateOnly:
		return validated, nil
	}

	if resp, err = h.Forward(req); err != nil {
		return nil, err
	}
	result := resp.(*kmsg.UpdateFeaturesResponse)
	if code, _ := errorOf(result); code != 0 {
		if isRefusal(code) {
			_, _ = h.Guard.Do(ctx, features.Call{Step: features.Cancel, Request: r, Timeout: until(90)}) // if this fails, the request that the Guard has stored expires later
		}
		return failAll(result), nil
	}

	// The cluster has accepted the new feature levels, so update kcoord's records to match. Ignore an error, because the quorum's
	// next leader then makes the update.
	refusal, _ := h.Guard.Do(ctx, features.Call{Step: features.Follow, Request: r, Timeout: until(85)})
	ctx, cancel := context.WithTimeout(ctx, min(until(90), maxShowWait))
	defer cancel()
	h.AwaitShown(ctx, r)
	if refusal != "" {
		return Refuse(req, kerr.FeatureUpdateFailed, refusal), nil
	}
	return result, nil
}

// validationOf returns a request that changes nothing, and that the cluster refuses if it would refuse req.
func validationOf(req *kmsg.UpdateFeaturesRequest) *kmsg.UpdateFeaturesRequest {
	v := *req
	v.Version, v.ValidateOnly, v.FeatureUpdates = max(req.Version, 1), true, slices.Clone(req.FeatureUpdates)
	for i := range v.FeatureUpdates {
		v.FeatureUpdates[i].UpgradeType = TypeOf(req.Version, &req.FeatureUpdates[i])
	}
	return &v
}

func (h Handler) requestOf(req *kmsg.UpdateFeaturesRequest) features.Request {
	r := features.Request{Address: h.By.Address, ClientID: h.By.ClientID, Principal: h.By.Principal}
	if h.Before != nil && len(h.Before.FinalizedFeatures) > 0 {
		r.Before = map[string]int16{}
	}
	for i := range req.FeatureUpdates {
		f := &req.FeatureUpdates[i]
		kind := TypeOf(req.Version, f)
		r.Updates = append(r.Updates, features.Update{Name: f.Feature, Level: f.MaxVersionLevel, IsDowngrade: kind != Upgrade})
		if r.Before != nil {
			r.Before[f.Feature] = features.Level(h.Before, f.Feature)
		}
	}
	r.IsUnsafe = IsForced(req)
	return r
}

// errorOf returns the first error in a response.
func errorOf(resp *kmsg.UpdateFeaturesResponse) (code int16, message *string) {
	for _, r := range resp.Results {
		if resp.ErrorCode == 0 && r.ErrorCode != 0 {
			return r.ErrorCode, r.ErrorMessage
		}
	}
	return resp.ErrorCode, resp.ErrorMessage
}

// isRefusal reports whether an error proves that the request had no effect. After others, such as a timeout, the
// controller may still commit the change.
func isRefusal(code int16) bool {
	return slices.ContainsFunc([]*kerr.Error{
		kerr.InvalidUpdateVersion, kerr.InvalidRequest, kerr.ClusterAuthorizationFailed, kerr.UnsupportedVersion,
	}, func(e *kerr.Error) bool { return e.Code == code })
}

// failAll copies the first error of a response to its top-level error, and to each feature that has no error. Kafka 3 reports
// errors only for single features. Without the copy, a client would assume that the other features have changed. A client of
// version 2 would see no error at all, because that version has no per-feature results.
func failAll(resp *kmsg.UpdateFeaturesResponse) *kmsg.UpdateFeaturesResponse {
	resp.ErrorCode, resp.ErrorMessage = errorOf(resp)
	for i := range resp.Results {
		if r := &resp.Results[i]; r.ErrorCode == 0 {
			r.ErrorCode, r.ErrorMessage = resp.ErrorCode, resp.ErrorMessage
		}
	}
	return resp
}

// Refuse returns a response in which all features have the same error.
func Refuse(req *kmsg.UpdateFeaturesRequest, code *kerr.Error, message string) *kmsg.UpdateFeaturesResponse {
	resp := kmsg.NewPtrUpdateFeaturesResponse()
	resp.ErrorCode, resp.ErrorMessage = code.Code, &message
	for _, f := range req.FeatureUpdates {
		resp.Results = append(resp.Results, kmsg.UpdateFeaturesResponseResult{Feature: f.Feature, ErrorCode: code.Code, ErrorMessage: &message})
	}
	return resp
}
