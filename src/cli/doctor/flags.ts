import type { Invocation } from '../command.ts';

export const DOCTOR_FLAGS = [
  ['--verbose', 'also show the evidence, why each problem matters, and all steps'],
  ['--strict', 'also fail on checks without a result, and on warnings other than history-cut, live-data-grows and member-disk-filling'],
  ['--log <file>', 'analyze an etcd log instead (`-` for standard input)'],
  ['--upgrade <minor>', 'also check readiness for an upgrade to this etcd release; reads a snapshot from each member'],
] as const;
export type DoctorInvocation = Invocation<typeof DOCTOR_FLAGS>;
