/** A cluster that was rolled back looks healthy, so `recover` runs the comparison of `doctor` before it says so. */
import { findWritesLeftBehind } from '../doctor/backups/left-behind.ts';
import { command } from '../util/quote.ts';
import type { RecoverContext } from './context.ts';
import type { Situation } from './situation.ts';

export async function describeWritesLeftBehind({ quorum }: Pick<Situation, 'quorum'>, context: RecoverContext): Promise<string[]> {
  const { stores, catalog } = context.inputs;
  if (quorum === undefined || catalog === undefined) return [];
  const subject = { cluster: context.cluster, view: quorum.view, access: quorum.access, context };
  const findings = await findWritesLeftBehind(subject, { stores, catalog }, 'full');
  return findings.map(({ measured, newerData }) =>
    newerData === undefined ? measured : `${measured}. To go back there, add ${command(...newerData.args)}`,
  );
}
