package admin

import (
	"context"

	"github.com/rs/zerolog"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/audit"
)

type settings struct {
	adminpb.UnimplementedSettingsServer
	reload func(context.Context) (*adminpb.ReloadSettingsResponse, error)
	log    zerolog.Logger
}

// ReloadSettings reloads the settings of this node, and logs the caller.
func (s *settings) ReloadSettings(ctx context.Context, _ *adminpb.ReloadSettingsRequest) (*adminpb.ReloadSettingsResponse, error) {
	resp, err := s.reload(ctx)
	if err != nil {
		return nil, status.FromContextError(err).Err()
	}
	var changed []string
	for _, c := range resp.GetChanges() {
		if !c.GetNeedsRestart() {
			changed = append(changed, c.GetKey())
		}
	}
	audit.Line(s.log, "settings").Strs("changed", changed).Strs("errors", resp.GetErrors()).EmbedObject(auditCaller(ctx)).Msg("read the settings again")
	return resp, nil
}
