package main

import (
	"context"
	"time"
)

// decoy is a second kcoord for the bad clients of every third phase. It shares the cores and the kernel with the first
// one, but no process. It has the same number of groups and offsets, so that requests cost the same. It has almost no
// other load.
type decoy struct {
	server      *server
	goodClients *goodClients
	stopSending func() // stops the good clients' requests
}

// decoy connects clients to a second kcoord, and waits until all of its offsets exist.
func (p plan) decoy(ctx context.Context, s *server) (*decoy, error) {
	lone := p
	lone.connections = p.groups // one member in each group, which has all of the group's offsets
	lone.heartbeatEvery, lone.commitEvery, lone.fetchEvery = session/4, time.Second, time.Hour
	f, err := connectAll(ctx, lone, string(s.Address))
	if err != nil {
		return nil, err
	}
	d := &decoy{server: s, goodClients: f, stopSending: f.send(ctx)}
	if err := f.waitCommitted(ctx); err != nil {
		d.close()
		return nil, err
	}
	d.stopSending()
	f.commitEvery = time.Hour
	d.stopSending = f.send(ctx)
	return d, nil
}

func (d *decoy) close() {
	d.stopSending()
	d.goodClients.close()
}
