package client

import (
	"kvorum/base/nodeinfo"
	"kvorum/resp"
)

// Sender sends a command to one server and returns the reply, as Conn.Do does. An error reply may be the value or the error. Programs
// differ in how they connect and how they word errors, so shared code takes a Sender.
type Sender func(words ...string) (resp.Value, error)

// Call sends a command, and returns an error reply as an error that is or wraps a *ReplyError.
func (send Sender) Call(words ...string) (resp.Value, error) {
	v, err := send(words...)
	if err != nil {
		return v, err
	}
	return v, ErrorOf(v)
}

// AskInfo returns the fields of INFO; nil after an error.
func AskInfo(send Sender, sections ...string) (Info, error) {
	v, err := send.Call(append([]string{"INFO"}, sections...)...)
	if err != nil {
		return nil, err
	}
	return ParseInfo(string(v.Str)), nil
}

// AskStatus returns what some sections of INFO say, or the default ones; the zero value after an error.
func AskStatus(send Sender, sections ...string) (nodeinfo.Status, error) {
	v, err := send.Call(append([]string{"INFO"}, sections...)...)
	if err != nil {
		return nodeinfo.Status{}, err
	}
	return nodeinfo.Parse(string(v.Str)), nil
}

// AskClusterStatus returns what CLUSTER INFO says; the zero value after an error.
func AskClusterStatus(send Sender) (nodeinfo.ClusterStatus, error) {
	v, err := send.Call("CLUSTER", "INFO")
	if err != nil {
		return nodeinfo.ClusterStatus{}, err
	}
	return nodeinfo.ParseCluster(string(v.Str)), nil
}

// AskSetting returns the value of a directive. known is false after an error, and if the server has no such directive.
func AskSetting(send Sender, name string) (value string, known bool, err error) {
	v, err := send.Call("CONFIG", "GET", name)
	if err != nil || len(v.Elems) < 2 {
		return "", false, err
	}
	return string(v.Elems[1].Str), true, nil
}
