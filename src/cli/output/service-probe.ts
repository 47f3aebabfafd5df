import type { ServiceProbe } from '../../installed/prove-service.ts';
import { labelled, type Text } from './text.ts';

export function probeText({ unit, outcome, problems }: ServiceProbe): Text {
  return outcome === 'ok' ? `probed ${unit} in its sandbox: it reaches etcd and the stores` : labelled('warning', problems);
}
