package restore

// KeepRoleAtStop is otherwise reached only under systemd.
var KeepRoleAtStop = keepRoleAtStop
