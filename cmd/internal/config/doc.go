// Package config reads the settings of kcoord from flags, the environment and files. Errors name the setting, its
// source and the allowed values in one line.
//
// table.go joins the keys of all files, such as quorum.go, into one table. The settings are parsed with this table, and
// docs/reference/configuration.md is generated from it. So the documentation is always complete. The table also contains keys
// of features that kcoord does not support yet. They are checked and otherwise ignored.
//
// Settings that Kafka also has keep Kafka's names, so kcoord can read the broker's server.properties, with its config
// providers (providers.go). kcoord ignores the keys of the broker (brokerkeys.txt) and of its plugins in that file. In
// kcoord's own files, unknown keys are errors, because a misspelt key would otherwise have no effect (unknown.go).
//
// Each listener starts with the general settings, and the keys listener.name.NAME.* override them (listeners.go).
// Errors, changes and explanations must print values with Key.shown, which hides secrets.
//
// The precedence is: flags, environment, YAML file, properties file, default. A broker's value replaces the default
// of a limit if it is more generous (brokers.go).
//
// The packages below it parse values, or derive options from the settings. Of the other folders in cmd/internal, it may import
// datafolder and usererror.
package config
