package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/groupmeta"
)

const (
	losslessVersion  = "4.1-IV1" // can read all stored records; a downgrade to it is still refused, because later versions are not backward compatible
	olderVersion     = "3.3-IV3" // cannot read records with tagged fields
	downgradedOffset = 42

	// Versions of OffsetCommitValue.
	newestOffsetRecord = 4
	olderOffsetRecord  = 3
)

type downgradePart struct {
	dev
	newest     string // the metadata.version before the downgrade
	checkpoint string
}

func downgradeSteps(d *demo) []step {
	p := &downgradePart{dev: newDev(d)}
	return []step{
		{"Start kcoord, and commit an offset in a transaction", p.prepare},
		{"Ask the gRPC admin API for " + losslessVersion + ", as kcoord downgrade --to 4.1 does", p.askLossless},
		{"Ask for " + olderVersion + ", which cannot read tagged fields", p.askLossy},
		{"Ask again with force, as --force does", p.force},
		{"Stop kcoord, run kcoord downgrade restore CHECKPOINT, and start kcoord", p.restore},
	}
}

func (p *downgradePart) prepare(ctx context.Context) (err error) {
	if err := p.create(ctx); err != nil {
		return err
	}
	m, err := p.client.join(ctx, "")
	if err != nil {
		return err
	}
	producer, err := p.client.initProducer(ctx)
	if err != nil {
		return err
	}
	if err := producer.commitOffset(ctx, m, downgradedOffset); err != nil {
		return err
	}
	if p.newest, err = p.version(ctx); err != nil {
		return err
	}
	return p.showState(ctx, p.newest, newestOffsetRecord)
}

func (p *downgradePart) askLossless(ctx context.Context) error {
	return p.ask(ctx, losslessVersion, false)
}

func (p *downgradePart) askLossy(ctx context.Context) error { return p.ask(ctx, olderVersion, true) }

func (p *downgradePart) ask(ctx context.Context, version string, isLossy bool) error {
	_, err := p.downgrade(ctx, version, false)
	if err == nil {
		return errors.New("the downgrade was not refused")
	}
	refusal := refusalOf(err)
	hasLosses := len(refusal.GetLosses()) > 0
	if len(refusal.GetBetween()) == 0 || hasLosses != isLossy {
		return fmt.Errorf("expected a refusal with its reasons: %w", err)
	}
	if err := p.expectState(ctx, p.newest, newestOffsetRecord); err != nil {
		return err
	}
	var versions []string
	for _, incompatible := range refusal.GetBetween() {
		versions = append(versions, incompatible.GetVersion())
	}
	p.detail("Refused (FAILED_PRECONDITION). These versions are not backward compatible:")
	for line := range slices.Chunk(versions, 8) {
		p.detail("  %s", strings.Join(line, " "))
	}
	if !hasLosses {
		p.detail("That is reason enough, although nothing that is stored would be lost.")
	}
	for _, loss := range refusal.GetLosses() {
		p.detail("The downgrade would lose the %s of %s.", loss.GetWhat(), loss.GetType())
	}
	return nil
}

// refusalOf returns the reasons of a refused downgrade, or nil for another error.
func refusalOf(err error) *adminpb.DowngradeRefused {
	if status.Code(err) != codes.FailedPrecondition {
		return nil
	}
	for _, detail := range status.Convert(err).Details() {
		if refusal, ok := detail.(*adminpb.DowngradeRefused); ok {
			return refusal
		}
	}
	return nil
}

func (p *downgradePart) force(ctx context.Context) error {
	rewrite, err := p.downgrade(ctx, olderVersion, true)
	if err != nil {
		return err
	}
	p.checkpoint = rewrite.GetCheckpoint()
	if p.checkpoint == "" || rewrite.GetUnderWay() || rewrite.GetRewritten() == 0 {
		return fmt.Errorf("expected a checkpoint and a finished rewrite, but got: %v", rewrite)
	}
	p.detail("kcoord took a checkpoint, and rewrote its records.")
	return p.showState(ctx, olderVersion, olderOffsetRecord)
}

func (p *downgradePart) restore(ctx context.Context) error {
	p.server.kill()
	if _, err := p.command(ctx, "downgrade", "restore", p.checkpoint, "--yes"); err != nil {
		return err
	}
	if err := p.start(ctx); err != nil {
		return err
	}
	return p.showState(ctx, p.newest, newestOffsetRecord)
}

// downgrade calls Downgrade of the admin API, which may rewrite stored records. It returns the last progress report about that
// rewrite.
func (p *downgradePart) downgrade(ctx context.Context, version string, force bool) (*adminpb.Rewrite, error) {
	stream, err := adminpb.NewVersionsClient(p.server.api).Downgrade(ctx, &adminpb.DowngradeRequest{To: version, Force: force})
	if err != nil {
		return nil, err
	}
	var last *adminpb.Rewrite
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return last, nil
		}
		if err != nil {
			return nil, err
		}
		last = resp.GetRewrite()
	}
}

func (p *downgradePart) version(ctx context.Context) (string, error) {
	resp, err := adminpb.NewVersionsClient(p.server.api).DescribeVersions(ctx, &adminpb.DescribeVersionsRequest{})
	return resp.GetMetadataVersion(), err
}

// expectState checks the metadata.version, the offset, and the version of the offset's record.
func (p *downgradePart) expectState(ctx context.Context, metadataVersion string, recordVersion int16) error {
	if err := p.client.expectOffset(ctx, downgradedOffset); err != nil {
		return err
	}
	got, err := p.version(ctx)
	if err != nil {
		return err
	}
	if got != metadataVersion {
		return fmt.Errorf("metadata.version is %s instead of %s", got, metadataVersion)
	}
	stored, err := p.server.groupRecord(ctx, &groupmeta.OffsetCommitValue{})
	if err != nil {
		return err
	}
	if stored.version != recordVersion {
		return fmt.Errorf("the OffsetCommitValue has version %d instead of %d", stored.version, recordVersion)
	}
	return nil
}

func (p *downgradePart) showState(ctx context.Context, metadataVersion string, recordVersion int16) error {
	if err := p.expectState(ctx, metadataVersion, recordVersion); err != nil {
		return err
	}
	p.detail("metadata.version is %s. Offset %d is stored as OffsetCommitValue v%d.", metadataVersion, downgradedOffset, recordVersion)
	return nil
}
