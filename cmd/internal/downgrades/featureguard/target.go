package featureguard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/text/table"
	mv "github.com/kcoord/kcoord/metadataversion"
)

// versionOf returns the metadata version that has the given feature level. If kcoord does not know that level, it returns the
// nearest version that it knows.
func versionOf(level int16) mv.Version {
	v, _ := mv.FromLevel(min(max(level, mv.LowestLevel.Level()), mv.Latest.Level()))
	return v
}

// isServed reports whether kcoord's own coordinator depends on a feature.
func isServed(f mv.Feature) bool { return f == mv.TransactionVersion || f == mv.GroupVersion }

// ownTarget returns kcoord's version and feature levels after a request. kcoord's levels may be above or below the cluster's. So
// an upgrade only raises a level, and a downgrade only lowers one.
func ownTarget(now mv.Target, r features.Request) mv.Target {
	version, levels := now.Version, now.Levels
	for _, u := range r.Updates {
		if v := versionOf(u.Level); u.Name == mv.FeatureName && u.IsDowngrade == (v < version) {
			version = v
		}
	}
	if version < now.Version {
		levels = levels.Lowered(version)
	}
	for _, u := range r.Updates {
		f, isKnown := mv.FeatureByName(u.Name)
		if level := min(u.Level, f.Highest()); isKnown && isServed(f) && u.IsDowngrade == (level < levels[f]) {
			levels[f] = level
		}
	}
	return withVersion(now, version, levels)
}

// ownPart returns the part of a request that applies to kcoord's own records. These records may have a newer version than the
// cluster. So a downgrade can be compatible for the cluster, but incompatible for the records. In that case ownPart removes
// metadata.version from the request, and the result avoided lists the incompatible versions that the records would have crossed.
// An unsafe downgrade is returned unchanged.
func ownPart(now mv.Target, r features.Request) (part features.Request, avoided mv.Crossed) {
	avoided = mv.IncompatibleBetween(now.Version, ownTarget(now, r).Version)
	if avoided == nil || r.IsUnsafe {
		return r, nil
	}
	r.Updates = slices.DeleteFunc(slices.Clone(r.Updates), func(u features.Update) bool { return u.Name == mv.FeatureName })
	return r, avoided
}

// withVersion returns the target for a version. In an upgrade, it raises features to at least their defaults for that version. It
// does not raise group.version and transaction.version, on which kcoord's own coordinator depends.
func withVersion(now mv.Target, version mv.Version, levels mv.Levels) mv.Target {
	for _, f := range mv.Features() {
		if !isServed(f) && version > now.Version {
			levels[f] = max(now.Levels[f], f.Default(version))
		} else if !isServed(f) {
			levels[f] = min(levels[f], now.Levels[f])
		}
	}
	return mv.TargetOf(version).At(levels)
}

// supportedTarget is like ownTarget, but an upgrade stops at the highest version that all nodes of the quorum know.
func (g *Guard) supportedTarget(ctx context.Context, r features.Request) (mv.Target, error) {
	now := g.own.Finalized().Target()
	to := ownTarget(now, r)
	for to.Version > now.Version {
		_, err := g.own.Change(ctx, upgrade.Change{To: withVersion(now, to.Version, now.Levels), DryRun: true})
		if !errors.Is(err, upgrade.ErrUnsupported) {
			return to, err
		}
		to = withVersion(now, to.Version-1, to.Levels)
	}
	return to, nil
}

// clusterTargets returns the cluster's current feature levels, and its levels after the downgrades in a request. It fails if the
// request lowers a feature from a level that kcoord does not know.
func clusterTargets(versions *kmsg.ApiVersionsResponse, r features.Request) (from, to mv.Target, err error) {
	level := features.Level(versions, mv.FeatureName)
	if level == 0 {
		return from, to, errors.New("the broker does not show its metadata.version")
	}
	from = mv.TargetOf(versionOf(level))
	for _, f := range mv.Features() {
		from.Levels[f] = min(features.Level(versions, f.String()), f.Highest())
	}
	version, levels := from.Version, from.Levels
	for _, u := range r.Updates {
		f, isKnown := mv.FeatureByName(u.Name)
		switch now := features.Level(versions, u.Name); {
		case u.Level >= now:
		case u.Name == mv.FeatureName && now <= mv.Latest.Level():
			version = versionOf(u.Level)
		case isKnown && now <= f.Highest():
			levels[f] = u.Level
		default:
			return from, to, fmt.Errorf("this release of kcoord does not know level %d of %s", now, table.Plain(u.Name))
		}
	}
	return from, mv.TargetOf(version).At(levels), nil
}

// releaseFor returns the version to pass to the command "kcoord downgrade --to", so that the command's report covers all
// downgrades in r. If r turns a feature off, the result is no newer than the last Kafka release without that feature.
func releaseFor(r features.Request) mv.Version {
	version := mv.Latest
	for _, u := range r.Updates {
		switch f, isKnown := mv.FeatureByName(u.Name); {
		case !u.IsDowngrade:
		case u.Name == mv.FeatureName:
			version = min(version, versionOf(u.Level))
		case isKnown && u.Level == 0:
			for version >= f.Since(1) || version.Release() == f.Since(1).Release() {
				version--
			}
		}
	}
	return version
}

// describe returns the updates of a request, as kafka-features takes them.
func describe(r features.Request) string {
	var updates []string
	for _, u := range r.Updates {
		updates = append(updates, fmt.Sprintf("%s=%d", table.Plain(u.Name), u.Level))
	}
	return strings.Join(updates, ", ")
}
