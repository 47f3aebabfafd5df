/** Reads signals and metrics from the outputs of the product. */
import type { ReceivedRequest } from '../../../test/support/network/receiver.ts';
import type { Signal } from './types.ts';

export function warningsOf(logLines: readonly string[]): Signal[] {
  return logLines
    .filter((line) => line.startsWith('{'))
    .flatMap((line): Signal[] => {
      const { level, message, time: _, ...fields } = JSON.parse(line) as { level: string; message: string; time: string };
      return level === 'warn' || level === 'error' ? [{ kind: 'warning', name: message, detail: JSON.stringify(fields) }] : [];
    });
}

export function notificationsOf(calls: readonly ReceivedRequest[]): Signal[] {
  return calls
    .flatMap(({ body }) => (JSON.parse(body) as { notices: { code: string; status: string; text: string }[] }).notices)
    .filter(({ status }) => status === 'firing')
    .map(({ code, text }) => ({ kind: 'notification', name: code, detail: text }));
}

/** Parses the text format of Prometheus, and adds the label of the target. */
export function samplesOf(exposition: string, instance: string): [string, number][] {
  return [...exposition.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)].map(([, name, labels = '', value]) => [
    `${name}{instance="${instance}",${labels}}`,
    Number(value),
  ]);
}
