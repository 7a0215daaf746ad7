package rig

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// ConnectVersion is the newest release for which Maven provides Connect, its file connectors and MirrorMaker.
const ConnectVersion = "4.3.1"

// WorkerSettings returns the settings of a Connect worker in distributed mode. rest is the URL of its REST API.
func WorkerSettings(bootstrap, group, rest string) Settings {
	return Settings{
		"bootstrap.servers": bootstrap, "group.id": group, "listeners": rest, "plugin.discovery": "service_load",
		"key.converter":   "org.apache.kafka.connect.storage.StringConverter",
		"value.converter": "org.apache.kafka.connect.storage.StringConverter",

		"config.storage.topic": group + "-configs", "config.storage.replication.factor": "1",
		"offset.storage.topic": group + "-offsets", "offset.storage.replication.factor": "1", "offset.storage.partitions": "1",
		"status.storage.topic": group + "-statuses", "status.storage.replication.factor": "1", "status.storage.partitions": "1",

		// The defaults would take minutes to commit offsets and to move tasks.
		"offset.flush.interval.ms": "1000", "scheduled.rebalance.max.delay.ms": "0",
	}
}

// PutConnector creates a connector. Workers refuse requests while they start or rebalance.
func PutConnector(t T, rest, name string, config Settings) {
	t.Helper()
	body, err := json.Marshal(config)
	Check(t, err)
	Retry(t, "connector "+name, func() error {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, rest+"/connectors/"+name+"/config", bytes.NewReader(body))
		Check(t, err)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusCreated {
			return fmt.Errorf("%s: %s", resp.Status, text)
		}
		return err
	})
}
