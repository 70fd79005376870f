package host

import "kvorum/programs/safety"

// policy returns what decides the deployment's timeouts and safety settings.
func (d *deployment) policy() safety.Policy {
	return safety.Policy{
		Sync: d.Sync, Cluster: d.Kind == clustered, Sentinels: d.Kind == monitored,
		Witness: d.hasWitness(), WitnessAddress: d.witnessAddress(),
		Without: safety.Without{
			FastFailover: !d.hasDefault(fastFailover),
			RestartWait:  !d.hasDefault(restartWait),
			LagTarget:    !d.hasDefault(lagTarget),
			MinReplicas:  !d.hasDefault(minReplicas),
		},
	}
}
