/** Builds the commands that create Jobs. Their YAML can be pasted with any indentation. */
import type { Command } from '../../../step.ts';
import { textOf } from '../../../kubernetes/json.ts';
import type { Job } from '../../../kubernetes/objects.ts';
import type { JsonObject } from '../../../kubernetes/types.ts';
import { shortYamlOf } from '../../../kubernetes/yaml.ts';
import { described, enclosed, loop, or, pipe, sequence } from '../../../util/script.ts';
import { ORDINAL } from './types.ts';

/** `replace --force` also replaces a failed Job. */
const CREATE = 'kubectl replace --force -f -';

/**
 * @param manifests one manifest for each ordinal
 * @param pattern the same manifest, with {@link ORDINAL} as the ordinal
 * @param filter builds a command through which the manifest of an ordinal is piped
 * @returns a single command if the manifests differ only by ordinal, otherwise one command for each
 */
export function createCommands(
  manifests: ReadonlyMap<string, JsonObject>,
  pattern: JsonObject | undefined,
  filter?: (ordinal: string) => Command,
): Command[] {
  const create = (ordinal: string): Command[] => (filter === undefined ? [CREATE] : [filter(ordinal), CREATE]);
  const texts = new Map([...manifests].map(([ordinal, manifest]) => [ordinal, shortYamlOf(manifest)]));
  const common = pattern && shortYamlOf(pattern);
  if (common === undefined || [...texts].some(([ordinal, text]) => text !== common.replaceAll(ORDINAL, ordinal)))
    return [...texts].map(([ordinal, text]) => described('Create the Job.', pipe(`printf %s ${quoted(text)}`, ...create(ordinal))));
  const createOne = pipe(`printf %s ${quoted(common)}`, `sed "s/${ORDINAL}/$n/g"`, ...create('$n'));
  return [described('Create one Job for each volume.', loop(`for n in ${[...texts.keys()].join(' ')}`, [createOne]))];
}

/** Starts on a new line, so that all lines get the same indentation when pasted and the YAML stays valid. */
function quoted(text: string): string {
  return `'\n${text.replaceAll("'", `'\\''`)}'`;
}

/**
 * Builds a command that shows the Jobs every few seconds until all have finished, for at most an hour, and fails unless
 * all are complete. It fails immediately if a Job was not created.
 * @param kubectl builds a kubectl command for the namespace
 * @param then runs after the polling and before the final check
 */
export function waitCommand(
  names: readonly string[],
  kubectl: (...args: readonly string[]) => string,
  then: readonly Command[] = [],
): Command {
  const finishedCount = pipe(kubectl('get', ...names, '-o', 'jsonpath={..conditions[*].type}'), "grep -owE 'Complete|Failed'", 'wc -l');
  const poll = loop('for i in $(seq 720)', [
    or(kubectl('get', ...names), 'break'),
    or(enclosed('[ "$(', finishedCount, `)" -lt ${names.length} ]`), 'break'),
    'sleep 5',
  ]);
  const check = kubectl('wait', '--for=condition=complete', ...names, '--timeout=5s');
  return described('Wait up to an hour, and fail unless each Job is complete.', sequence([poll, ...then, check]));
}

export function nameOfJob(manifest: Job): string {
  return `job/${textOf(manifest.metadata?.name)}`;
}
