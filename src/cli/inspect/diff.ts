import { compareManifests } from '../../catalog/history/fingerprints.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { count, plural } from '../../util/words.ts';
import { formatBytes } from '../../util/units.ts';
import { usageError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { hex } from '../../etcd/ids.ts';
import type { LiveRange } from '../../etcd/kv/live-range.ts';
import { ownKey, ownKeys } from '../../etcd/kv/own-keys.ts';
import {
  type DiffCounts,
  type Difference,
  differences,
  type DiffSide,
  noDifferences,
  type SideKey,
  snapshotSide,
} from '../../inspect/diff.ts';
import { mayBeObject } from '../../inspect/display/kubernetes.ts';
import { holdsSecretContent, isSecretKey, type ShownValue, showValue } from '../../inspect/display/value.ts';
import { displayKey, safeLine } from '../../inspect/display/text.ts';
import type { ChangedField } from '../../inspect/objects/reader.ts';
import type { Json } from '../../kubernetes/types.ts';
import { comparedLiveSide, liveSide } from '../../inspect/live.ts';
import { resolveRanges, type Target } from '../../inspect/objects/locate.ts';
import { prefixRange } from '../../inspect/range.ts';
import type { KeyRange } from '../../inspect/types.ts';
import { unifiedLines } from '../../inspect/unified-diff.ts';
import { clusterOf } from '../../store/stores.ts';
import { jsonText, printJsonList } from '../output/json.ts';
import { printNote } from '../output/terminal.ts';
import { writeAll } from '../output/write-all.ts';
import { chosenCluster, clusterSettings } from '../selection.ts';
import type { CommandResult } from '../command.ts';
import type { DiffInvocation } from './flags.ts';
import { withRecoveryPoint } from './recovery-point.ts';
import { targetOf } from './objects.ts';
import {
  keyJson,
  leaseJson,
  LIVE,
  liveJson,
  type InspectedSnapshot,
  snapshotJson,
  type Sources,
  valueJson,
  withSources,
} from './shared.ts';

interface Side {
  readonly keys: DiffSide;
  readonly name: string;
  readonly revision: bigint;
  /** The cluster ID in hex, or undefined for a file. */
  readonly clusterId: string | undefined;
  readonly json: Record<string, unknown>;
  /** The opened backup or file, or the configuration of the running cluster. */
  readonly from: InspectedSnapshot | ClusterConfig;
  readonly live?: LiveRange;
}

export async function diff(invocation: DiffInvocation): Promise<CommandResult> {
  const [one = '', other = '', ...targetArgs] = invocation.arguments;
  if (one === LIVE && other === LIVE) throw usageError('the cluster cannot be compared with itself', 'etcd-warden diff latest live');
  if (invocation.options.summary === true && invocation.options.values === true) throw usageError('--summary does not work with --values');
  const target = targetOf(invocation, targetArgs);
  // Both sides are read in full, unless the arguments can only be a key prefix.
  const range = target.selection === undefined ? prefixRange(target.key!) : {};
  const references = [one, other].filter((reference) => reference !== LIVE);
  const times = [...(invocation.options.at ?? [])];
  if (times.length > references.filter((reference) => reference === 'latest').length)
    throw usageError('--at requires `latest` as the backup', 'etcd-warden diff latest live --at TIME');
  const [oneAt, otherAt] = [one, other].map((reference) => (reference === 'latest' ? times.shift() : undefined));
  return withSources(invocation, references, (sources) =>
    withSide(invocation, sources, { reference: one, at: oneAt }, range, (before) =>
      withSide(invocation, sources, { reference: other, at: otherAt }, range, (after) =>
        compare(invocation, before, after, target, (wanted) => ownKeyFilter(invocation, sources, wanted)),
      ),
    ),
  );
}

async function withSide<Result>(
  invocation: DiffInvocation,
  sources: Sources,
  { reference, at }: { readonly reference: string; readonly at: string | undefined },
  range: KeyRange,
  work: (side: Side) => Promise<Result>,
): Promise<Result> {
  if (reference !== LIVE)
    return withRecoveryPoint(invocation, sources, reference, { at, revision: undefined }, (opened) => {
      const { snapshot, directory, held } = opened;
      directory.expect?.(range);
      return work({
        keys: snapshotSide(directory, held.last),
        name: snapshot.name,
        revision: held.last,
        clusterId: snapshot.backup?.manifest.clusterId,
        json: snapshotJson(opened),
        from: opened,
      });
    });
  const { loaded, context } = invocation;
  const cluster = settingsOf(invocation, sources) ?? clusterOf(context.config, chosenCluster(loaded));
  const { LiveRange } = await import('../../etcd/kv/live-range.ts');
  const live = new LiveRange(accessOf(cluster));
  try {
    context.progress({ step: 'read', message: 'querying the cluster' });
    const { clusterId, revision } = await live.pin(range, context.signal);
    return await work({
      keys: liveSide(live),
      name: LIVE,
      revision,
      clusterId: hex(clusterId),
      json: liveJson(revision),
      from: cluster,
      live,
    });
  } finally {
    live.close();
  }
}

function settingsOf({ loaded }: DiffInvocation, { cluster }: Sources): ClusterConfig | undefined {
  return cluster === undefined ? undefined : clusterSettings(loaded, cluster);
}

/** Returns a predicate for etcd-warden's own keys, which are not compared, or undefined if the prefix selects those keys. */
function ownKeyFilter(invocation: DiffInvocation, sources: Sources, { from }: KeyRange): ((key: Buffer) => boolean) | undefined {
  const settings = settingsOf(invocation, sources);
  // A file does not identify its cluster.
  const clusters = settings === undefined ? Object.values(invocation.context.config.clusters) : [settings];
  if (clusters.some(({ keyPrefix }) => from?.subarray(0, keyPrefix.length).equals(Buffer.from(keyPrefix)) === true)) return undefined;
  const own = clusters.map(({ keyPrefix }) => ownKeys(keyPrefix));
  return (key) => own.some((isOwn) => isOwn(key));
}

/**
 * Checks whether equal revisions imply equal values, so that the values need not be read. After a restore, the cluster
 * can reuse revision numbers for different data.
 */
async function haveSameHistory(before: Side, after: Side, signal: AbortSignal): Promise<boolean> {
  const [backup, live] = 'snapshot' in before.from ? [before, after] : [after, before];
  if (!('snapshot' in backup.from)) return false;
  if ('snapshot' in live.from) {
    const [a, b] = [backup.from.snapshot.backup, live.from.snapshot.backup];
    return (
      a !== undefined && b !== undefined && a.generationId === b.generationId && compareManifests(a.manifest, b.manifest).kind === 'same'
    );
  }
  if (backup.clusterId === undefined || backup.clusterId !== live.clusterId || live.revision < backup.revision) return false;
  const { KeysClient } = await import('../../etcd/kv/keys-client.ts');
  const { checkSameEtcd } = await import('../../inspect/same-etcd.ts');
  const client = new KeysClient(accessOf(live.from));
  try {
    const identity = Buffer.from(ownKey(live.from.keyPrefix, 'identity'));
    const same = await checkSameEtcd({ directory: backup.from.directory, revision: backup.revision, live: client, identity, signal });
    return same.kind === 'same';
  } finally {
    client.close();
  }
}

function comparedKeysOf(side: Side, { keys, revision }: Side, sameHistory: boolean): DiffSide {
  return side.live === undefined ? side.keys : comparedLiveSide(side.live, { keys, revision, sameHistory });
}

async function compare(
  invocation: DiffInvocation,
  before: Side,
  after: Side,
  target: Target,
  ownKeyFilter: (range: KeyRange) => ((key: Buffer) => boolean) | undefined,
): Promise<CommandResult> {
  const { output, context, options, json } = invocation;
  const { signal, progress } = context;
  const counts = noDifferences();
  const sameHistory = await haveSameHistory(before, after, signal);
  const { ranges, kubernetes } = await resolveRanges(target, [before, after], signal);
  const beforeKeys = comparedKeysOf(before, after, sameHistory);
  const afterKeys = comparedKeysOf(after, before, sameHistory);
  /** Changed fields are not listed if the complete values are shown. */
  const fields = kubernetes && options.values !== true;
  const comparison = { sameHistory, readsValuesOf: shownValuesOf(invocation, fields), signal, counts };
  async function* found(): AsyncGenerator<Difference, void, undefined> {
    for (const range of ranges) yield* differences(beforeKeys, afterKeys, { ...comparison, range, own: ownKeyFilter(range) });
    if (Object.values(counts).every((keys) => keys === 0)) warnOfNoMatch(invocation, target, kubernetes);
  }
  const exitCode = (): number => (options.exitCode === true && counts.added + counts.removed + counts.changed > 0 ? 1 : 0);
  const head = {
    before: before.json,
    after: after.json,
    prefix: kubernetes || ranges[0]?.from === undefined ? null : keyJson(ranges[0].from),
  };
  const titles = [`- ${titleOf(before)}`, `+ ${titleOf(after)}`];
  if (options.summary === true) {
    progress({ step: 'diff', message: 'comparing the keys' });
    const summary = await (await import('./diff-summary.ts')).summarizeDifferences(found());
    return {
      exitCode: exitCode(),
      json: { ...head, ...summary.json, counts },
      text: [titles, summary.text, `in all: ${countsText(counts)}`],
    };
  }
  if (json) {
    async function* elements(): AsyncGenerator<unknown, void, undefined> {
      for await (const difference of found())
        yield {
          ...(await differenceJson(invocation, difference)),
          ...(kubernetes ? { fields: await fieldsJson(invocation, difference) } : {}),
        };
    }
    const failed = await printJsonList(output, head, 'changes', elements(), () => ({ counts }));
    return { exitCode: failed === 0 ? exitCode() : failed };
  }
  await output.write(`${titles.join('\n')}\n`);
  async function* lines(): AsyncGenerator<string, void, undefined> {
    let seen = 0;
    for await (const difference of found()) {
      seen += 1;
      progress({ step: 'diff', message: `${count(seen, 'difference')} so far` });
      yield `${differenceLine(difference)}\n`;
      if (!fields && options.values !== true) continue;
      const details = fields ? await fieldLines(invocation, difference) : await valueLines(invocation, difference);
      if (details.length > 0) yield `${details.join('\n')}\n`;
    }
  }
  await writeAll(output, lines());
  await output.write(`${countsText(counts)}\n`);
  return { exitCode: exitCode() };
}

function shownValuesOf({ options }: DiffInvocation, fields: boolean): Difference['kind'][] {
  if (options.values === true) return ['added', 'removed', 'changed'];
  return fields && options.summary !== true ? ['changed'] : [];
}

function titleOf({ name, revision }: Side): string {
  return `${displayKey(Buffer.from(name))} at revision ${revision}`;
}

/** A mistyped prefix or name would pass for a comparison without differences. */
function warnOfNoMatch({ output }: DiffInvocation, { key = Buffer.alloc(0) }: Target, kubernetes: boolean): void {
  if (!kubernetes && key.length === 0) return;
  const wanted = kubernetes ? 'such Kubernetes objects' : `a key with the prefix ${displayKey(key)}`;
  printNote(output, `nothing was compared: neither side has ${wanted}`, 'warning');
}

const MARKS = { added: '+', removed: '-', changed: '~' } as const;

function differenceLine({ kind, key, before, after }: Difference): string {
  const sides = [before, after].filter((side) => side !== undefined);
  const texts = sides.map(
    ({ modRevision, valueBytes }) => `${valueBytes === undefined ? '' : `${formatBytes(valueBytes)} `}@${modRevision}`,
  );
  return `${MARKS[kind]} ${displayKey(key)}  ${texts.join(' -> ')}`;
}

/** Compares the values as they are displayed, so that masked parts stay masked. */
async function valueLines(invocation: DiffInvocation, { kind, key, before, after }: Difference): Promise<string[]> {
  const [old, next] = [await readShownValue(invocation, key, before), await readShownValue(invocation, key, after)];
  const lines = unifiedLines(old?.shown.lines ?? [], next?.shown.lines ?? []);
  const equal = old !== undefined && next !== undefined && !old.shown.masked && old.value.equals(next.value);
  return kind === 'changed' && lines.length === 0 && !equal ? ['(the difference is in a hidden part)'] : lines;
}

async function readShownValue(
  { options, context }: DiffInvocation,
  key: Buffer,
  side: SideKey | undefined,
): Promise<{ readonly value: Buffer; readonly shown: ShownValue } | undefined> {
  if (side === undefined) return undefined;
  // Copy the value, because reading the other side can overwrite the shared cache.
  const value = Buffer.from(await side.value(context.signal));
  const objects = mayBeObject(value) ? await import('../../inspect/objects/reader.ts') : undefined;
  return { value, shown: showValue(key, value, { showSecrets: options.showSecrets === true, full: options.full === true, objects }) };
}

/** Longer values are truncated unless --full is given. */
const FIELD_CHARACTERS = 100;

async function fieldLines(invocation: DiffInvocation, difference: Difference): Promise<string[]> {
  if (difference.kind !== 'changed') return [];
  const found = await readChangedFields(invocation, difference);
  if (found === undefined) return ['    (not readable as a Kubernetes object; --values shows more)'];
  if (found.fields.length === 0) return ['    (only fields that change on every write)'];
  const text = (value: Json | undefined): string => {
    if (value === undefined) return '-';
    if (found.masked) return '(masked)';
    const fullText = jsonText(value, 0);
    const isTruncated = invocation.options.full !== true && fullText.length > FIELD_CHARACTERS;
    return isTruncated ? `${[...fullText].slice(0, FIELD_CHARACTERS - 3).join('')}...` : fullText;
  };
  return found.fields.map(({ path, before, after }) => `    ${safeLine(path)}: ${text(before)} -> ${text(after)}`);
}

async function fieldsJson(invocation: DiffInvocation, difference: Difference): Promise<unknown[]> {
  const found = difference.kind === 'changed' ? await readChangedFields(invocation, difference) : undefined;
  return (found?.fields ?? []).map(({ path, before = null, after = null }) =>
    found!.masked ? { path, before: null, after: null } : { path, before, after },
  );
}

/** @returns undefined if either value is not a readable Kubernetes object */
async function readChangedFields(
  { options, context }: DiffInvocation,
  { key, before, after }: Extract<Difference, { readonly kind: 'changed' }>,
): Promise<{ readonly fields: readonly ChangedField[]; readonly masked: boolean } | undefined> {
  const { readObject, changedFields } = await import('../../inspect/objects/reader.ts');
  const old = readObject(await before.value(context.signal));
  const next = readObject(await after.value(context.signal));
  if (old === undefined || next === undefined) return undefined;
  const secret = isSecretKey(key) || holdsSecretContent(old.data) || holdsSecretContent(next.data);
  return { fields: changedFields(old, next), masked: secret && options.showSecrets !== true };
}

async function differenceJson(invocation: DiffInvocation, { kind, key, before, after }: Difference): Promise<Record<string, unknown>> {
  return { ...keyJson(key), change: kind, before: await sideJson(invocation, key, before), after: await sideJson(invocation, key, after) };
}

async function sideJson(invocation: DiffInvocation, key: Buffer, side: SideKey | undefined): Promise<Record<string, unknown> | null> {
  if (side === undefined) return null;
  const shown = invocation.options.values === true ? await readShownValue(invocation, key, side) : undefined;
  return {
    modRevision: side.modRevision,
    version: side.version,
    lease: leaseJson(side.lease),
    ...(shown === undefined ? { valueBytes: side.valueBytes ?? null } : valueJson(shown.value, shown.shown)),
  };
}

function countsText({ added, removed, changed, rewritten, same, own }: DiffCounts): string {
  const rewrittenText = rewritten === 0 ? '' : `, ${rewritten} rewritten with the same value`;
  const hidden = own === 0 ? '' : plural(own, '; 1 etcd-warden key is not shown', `; ${own} etcd-warden keys are not shown`);
  return `${added} added, ${removed} removed, ${changed} changed${rewrittenText}, ${same} unchanged${hidden}`;
}
