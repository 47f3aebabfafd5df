/** The names of the steps of a recovery. JSON and journals contain them, and a restore plan has the same name for the same step. */

type HostStopName = 'stop-clients' | 'stop-etcd';
export type HostStepName = HostStopName | 'start-clients' | 'restart-kubelet';
export type RebuildStepName =
  | HostStepName
  | ('stop-others' | 'control-plane' | 'restore' | 'configure' | 'check' | 'start-etcd' | 'record' | 'register-node')
  | ('publish' | 'backup');
export type JoinStepName = HostStepName | 'wait' | 'join';
export type UndoStepName = `undo-${HostStopName | 'leave' | 'restore' | 'withdraw' | 'start-etcd' | 'start-clients'}`;

export type PodStopName = 'pause-gitops' | 'keep-claims' | 'stop-etcd';
export type PodRebuildStepName =
  | PodStopName
  | ('replace-claims' | 'restore' | 'copy' | 'start-etcd' | 'check' | 'record' | 'publish' | 'resume-gitops' | 'backup');
export type PodUndoStepName = `undo-${PodStopName | 'restore' | 'withdraw' | 'start-etcd' | 'resume-gitops'}`;

export type RecoveryStepName = RebuildStepName | JoinStepName | UndoStepName | PodRebuildStepName | PodUndoStepName;
