export const LIST_FLAGS = [
  'Through kubectl:',
  [
    '--statefulset <name>',
    'NAMESPACE/NAME of an etcd StatefulSet: use the stores of its sidecar, or of a Deployment or CronJob next to it',
  ],
  ['--cronjob <name>', 'NAMESPACE/NAME of an etcd-warden CronJob: use its stores'],
  ['--context <name>', 'the kubectl context (default: the current one)'],
] as const;
