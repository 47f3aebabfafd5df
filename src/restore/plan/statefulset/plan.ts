/** Builds the parts of a plan that are specific to a StatefulSet. This module is pure. */
import { command } from '../../../util/quote.ts';
import { memberPlans } from '../members.ts';
import type { PlanInput, PlanParts } from '../types.ts';
import { type JobPlan, jobsOf, restoreArguments } from './jobs.ts';
import { statefulSetSteps } from './steps.ts';
import type { StatefulSetInput } from './types.ts';

/** The number of cluster ID digits in the Job names. The cluster ID differs for each backup and attempt. */
const JOB_ID_LENGTH = 6;

export function planStatefulSet(input: PlanInput, pods: StatefulSetInput): PlanParts {
  const plan: JobPlan = { input, pods, id: input.cluster.clusterId.toString(16).padStart(16, '0').slice(0, JOB_ID_LENGTH) };
  const jobs = jobsOf(plan);
  const members = memberPlans(input).map((member) => {
    const found = pods.members.find(({ name }) => name === member.name)!;
    const etcdutl = { possible: false, reason: 'a Job restores the volume' } as const;
    return { ...member, fetch: [], restore: command('etcd-warden', ...restoreArguments(plan, found)), etcdutl };
  });
  return { members, steps: statefulSetSteps(plan, jobs), jobs };
}
