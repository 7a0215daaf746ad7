package hostacl

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// ErrRefused means that Kafka would refuse a request if it came from the client's own address. Errors wrap it.
var ErrRefused = errors.New("the client lacks a right at its address")

var errUnnamedTopic = fmt.Errorf("%w, and the broker does not name a topic whose id the request has", ErrRefused)

// TopicNames returns the names of topics by their ids. It omits the topics that do not exist. A name is empty if the broker hides
// it from the client.
type TopicNames func(ids [][16]byte) (map[[16]byte]string, error)

func refusal(key kmsg.Key, cause *ACL) error {
	if cause == nil {
		return nil
	}
	return fmt.Errorf("%w for %s: %s", ErrRefused, key.Name(), cause)
}

// CheckAPI returns an error unless the client has an API's rights on all resources. Use it in place of Check for a request that
// kcoord does not decode.
func (l *Limits) CheckAPI(key kmsg.Key) error {
	all := slices.Concat(needsOfAPI(key), shown[key])
	if key == kmsg.StreamsGroupHeartbeat {
		all = append(all, creation)
	}
	return refusal(key, l.concerns(all))
}

// concerns returns an ACL that names a host and can withhold one of the needed rights from the client. If it returns nil, there
// is no such ACL, and the caller need not look at the resources in the request.
func (l *Limits) concerns(all []need) (cause *ACL) {
	for _, n := range all {
		if n.orOnCluster == 0 || !l.allowsSome(right{cluster, n.orOnCluster}) {
			cause = cmp.Or(cause, l.causes[n.right], l.causes[right{cluster, n.orOnCluster}])
		}
	}
	return cause
}

// Check returns an error if the ACLs that name a host do not allow a request. The caller must also use
// CheckCreation and Filter.
func (l *Limits) Check(req kmsg.Request, topicNames TopicNames) error {
	key, all := kmsg.Key(req.Key()), l.needsOf(req)
	if l.concerns(all) == nil {
		return nil
	}
	found := namesIn(req)
	if len(found.topicIDs) > 0 {
		names, err := topicNames(found.topicIDs)
		if err != nil {
			return err
		}
		for _, name := range names {
			if name == "" {
				return errUnnamedTopic
			}
			found.add(topic, name)
		}
	}
	for _, n := range all {
		if n.isOnAll {
			if cause := l.onAll(n); cause != nil {
				return refusal(key, cause)
			}
			continue
		}
		for _, name := range found.names[n.resource] {
			if cause := l.onName(n, name); cause != nil {
				return refusal(key, cause)
			}
		}
	}
	return nil
}

// resources has the resources that a request names.
type resources struct {
	names    map[kmsg.ACLResourceType][]string
	topicIDs [][16]byte
}

// fields maps the fields of kmsg's requests to the type of resource that they name.
var fields = map[string]kmsg.ACLResourceType{
	"Topic": topic, "TopicNames": topic, "SubscribedTopicNames": topic, "SourceTopics": topic, "RepartitionSinkTopics": topic,
	"Group": group, "Groups": group, "GroupID": group, "GroupIDs": group,
	"TransactionID": txn, "TransactionalID": txn, "TransactionalIDs": txn,
}

func namesIn(req kmsg.Request) *resources {
	found := &resources{names: map[kmsg.ACLResourceType][]string{}}
	switch r := req.(type) {
	case *kmsg.DescribeConfigsRequest, *kmsg.AlterConfigsRequest, *kmsg.IncrementalAlterConfigsRequest: // these need a right on the cluster only for some resources
		found.walk(reflect.ValueOf(req), "")
		return found
	case *kmsg.OffsetFetchRequest:
		if r.Version >= 8 { // skip the unused field Group, whose empty value would count as a valid group name
			found.walk(reflect.ValueOf(r.Groups), "")
			return found
		}
	case *kmsg.CreateDelegationTokenRequest:
		if owner := ownerOf(r); owner != "" {
			found.add(user, owner)
		}
	}
	found.add(cluster, access.Cluster)
	found.walk(reflect.ValueOf(req), "")
	return found
}

func (r *resources) add(resource kmsg.ACLResourceType, names ...string) {
	for _, name := range names {
		if name != "" || resource != topic { // request versions that identify a topic by its id leave the name empty
			r.names[resource] = append(r.names[resource], wire.RepairString(name))
		}
	}
}

// walk adds the resources in a field of a request.
func (r *resources) walk(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.String:
		if resource, isName := fields[field]; isName {
			r.add(resource, v.String())
		}
	case reflect.Array:
		if field == "TopicID" && !v.IsZero() {
			r.topicIDs = append(r.topicIDs, v.Interface().([16]byte))
		}
	case reflect.Pointer:
		r.walk(v.Elem(), field)
	case reflect.Slice:
		if kind := v.Type().Elem().Kind(); field != "Partitions" && (kind == reflect.String || kind == reflect.Struct) {
			for i := range v.Len() {
				r.walk(v.Index(i), field)
			}
		}
	case reflect.Struct:
		if field == "Resources" {
			r.addConfigResource(kmsg.ConfigResourceType(v.FieldByName("ResourceType").Int()), v.FieldByName("ResourceName").String())
			return
		}
		for i := range v.NumField() {
			r.walk(v.Field(i), v.Type().Field(i).Name)
		}
	}
}

func (r *resources) addConfigResource(kind kmsg.ConfigResourceType, name string) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		r.add(topic, name)
	case kmsg.ConfigResourceTypeGroupConfig:
		r.add(group, name)
	default:
		r.add(cluster, access.Cluster)
	}
}
