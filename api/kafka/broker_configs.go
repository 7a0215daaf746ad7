package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/cluster/brokersettings"
)

// SettingsGuard decides which changes of the brokers' settings may pass a sidecar.
type SettingsGuard interface {
	// Guards reports whether a change needs Admit. It must not block.
	Guards(brokersettings.Change) bool
	// Admit returns the reason for refusing a change that the broker would accept. It may replace the values of the edits.
	Admit(context.Context, brokersettings.Change) error
	// Changed is called after the broker has accepted a change.
	Changed()
}

// alteration is an AlterConfigs or IncrementalAlterConfigs request, in the form of the latter.
type alteration struct {
	kmsg.IncrementalAlterConfigsRequest
	replacesAll bool // it is AlterConfigs
}

type (
	alteredResource = kmsg.IncrementalAlterConfigsRequestResource
	alterResult     = kmsg.IncrementalAlterConfigsResponseResource
)

func alterationOf(req kmsg.Request) alteration {
	old, ok := req.(*kmsg.AlterConfigsRequest)
	if !ok {
		return alteration{IncrementalAlterConfigsRequest: *req.(*kmsg.IncrementalAlterConfigsRequest)}
	}
	a := alteration{replacesAll: true}
	a.Version, a.ValidateOnly = old.Version, old.ValidateOnly
	for _, r := range old.Resources {
		resource := alteredResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		for _, c := range r.Configs {
			resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.Name, Value: c.Value})
		}
		a.Resources = append(a.Resources, resource)
	}
	return a
}

// ask sends the request in its original form.
func (a alteration) ask(k *call.Call) ([]alterResult, error) {
	var req kmsg.Request = &a.IncrementalAlterConfigsRequest
	if a.replacesAll {
		old := &kmsg.AlterConfigsRequest{Version: a.Version, ValidateOnly: a.ValidateOnly}
		for _, r := range a.Resources {
			resource := kmsg.AlterConfigsRequestResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
			for _, c := range r.Configs {
				resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: c.Name, Value: c.Value})
			}
			old.Resources = append(old.Resources, resource)
		}
		req = old
	}
	resp, err := k.Conn.AskBroker().Ask(req)
	if err != nil {
		return nil, err
	}
	if resp, ok := resp.(*kmsg.IncrementalAlterConfigsResponse); ok {
		return resp.Resources, nil
	}
	var results []alterResult
	for _, r := range resp.(*kmsg.AlterConfigsResponse).Resources {
		results = append(results, alterResult(r))
	}
	return results, nil
}

func (a alteration) response(results []alterResult) kmsg.Response {
	if !a.replacesAll {
		return &kmsg.IncrementalAlterConfigsResponse{Resources: results}
	}
	resp := kmsg.NewPtrAlterConfigsResponse()
	for _, r := range results {
		resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource(r))
	}
	return resp
}

// guardedChange returns the change of one resource, and whether the guard must admit it.
func (a alteration) guardedChange(g SettingsGuard, r alteredResource) (brokersettings.Change, bool) {
	change := brokersettings.Change{IsForCluster: r.ResourceName == "", ReplacesAll: a.replacesAll}
	if r.ResourceType != kmsg.ConfigResourceTypeBroker {
		return change, false
	}
	for _, c := range r.Configs {
		edit := brokersettings.Edit{Key: c.Name, Op: c.Op}
		if c.Value != nil {
			edit.Value = *c.Value
		}
		change.Edits = append(change.Edits, edit)
	}
	return change, g.Guards(change)
}

// asGuarded returns a dispatch table entry if a request of n bytes has a change that Options.SettingsGuard must admit. Otherwise
// it returns nil.
func (c *directConn) asGuarded(api *call.API, h wire.Header, n int) *call.API {
	g := c.srv.o.SettingsGuard
	if g == nil || api.Key != kmsg.AlterConfigs && api.Key != kmsg.IncrementalAlterConfigs {
		return nil
	}
	req := api.Key.Request()
	if !c.peek(api, h, n, req) {
		return nil
	}
	a := alterationOf(req)
	if !slices.ContainsFunc(a.Resources, func(r alteredResource) bool { _, is := a.guardedChange(g, r); return is }) {
		return nil
	}
	own := *api
	own.Handle = func(k *call.Call, _ []byte) error { return c.alterGuarded(k, a) }
	return &own
}

// alterGuarded forwards the resources that both the broker and the guard accept. The broker validates the request first. So a
// client without the right to change the settings learns nothing from the guard, such as which files exist.
func (c *directConn) alterGuarded(k *call.Call, a alteration) error {
	trial := a
	trial.ValidateOnly = true
	results, err := trial.ask(k)
	if err != nil {
		return err
	}
	indexOf := func(kind kmsg.ConfigResourceType, name string) int {
		return slices.IndexFunc(results, func(r alterResult) bool { return r.ResourceType == kind && r.ResourceName == name })
	}
	admitted := a
	admitted.Resources = nil
	var groups []string
	for _, r := range a.Resources {
		i := indexOf(r.ResourceType, r.ResourceName)
		if i < 0 || results[i].ErrorCode != 0 {
			continue
		}
		if err := c.admitChange(a, r); err != nil {
			results[i].ErrorCode, results[i].ErrorMessage = kerr.PolicyViolation.Code, new("kcoord refuses this change: "+err.Error())
			k.CountError(results[i].ErrorCode)
			continue
		}
		admitted.Resources = append(admitted.Resources, r)
		if r.ResourceType == kmsg.ConfigResourceTypeGroupConfig {
			groups = append(groups, r.ResourceName)
		}
	}
	if len(admitted.Resources) > 0 {
		final, err := admitted.ask(k)
		if err != nil {
			return err
		}
		for _, r := range final {
			if i := indexOf(r.ResourceType, r.ResourceName); i >= 0 {
				results[i] = r
			}
		}
		c.srv.o.SettingsGuard.Changed()
	}
	if groups != nil {
		c.srv.groupSettingsChanged(groups)
	}
	k.CompleteWith(a.response(results))
	return nil
}

// admitChange asks the guard about one resource, and puts the guard's values into it.
func (c *directConn) admitChange(a alteration, r alteredResource) error {
	change, isGuarded := a.guardedChange(c.srv.o.SettingsGuard, r)
	if !isGuarded {
		return nil
	}
	if err := c.srv.o.SettingsGuard.Admit(c.Context(), change); err != nil {
		return err
	}
	for i, e := range change.Edits {
		if r.Configs[i].Value != nil {
			r.Configs[i].Value = &e.Value
		}
	}
	return nil
}
