/** Says when the deletion of a namespace began, and which command restores it with its objects. */
import { type ContentsQuery, findEarlierDeletions } from '../../inspect/before-deletion/contents-search.ts';
import type { ReadablePoint } from '../../inspect/before-deletion/past.ts';
import { safeLine } from '../../inspect/display/text.ts';
import { count, shortList } from '../../util/plural.ts';
import { command, optionalFlag } from '../../util/quote.ts';
import type { DeletionSearch, Lead } from './deletion-search.ts';
import { applyCommand } from './get-command.ts';

export interface NamespaceName {
  readonly registry: string;
  readonly name: string;
}

export interface NamespaceView {
  /** The command has found its objects, and passes them on instead of showing the plain view. */
  readonly isExport?: boolean;
  /** False if the caller ignores a `recreated` lead, which saves the search for its contents. */
  readonly showsRecreated?: boolean;
}

const MAX_NAMES = 20;

/** Returns what there is to say about the last deletion of a namespace, and about its present state. */
export async function findLeadsForNamespace(
  search: DeletionSearch,
  { registry, name }: NamespaceName,
  { isExport = false, showsRecreated = true }: NamespaceView,
): Promise<Lead[]> {
  const key = Buffer.from(`${registry}/namespaces/${name}`);
  const { opened, newest, deletion, present } = await search.findFate(key, { isNamespace: true, isExport });
  const prefixFlag = optionalFlag('--etcd-prefix', search.invocation.options.etcdPrefix);
  const pipeAt = (point: ReadablePoint): string =>
    applyCommand(search.invocation, { source: search.sourceOf(point), target: ['-n', name, ...prefixFlag] });
  const history = search.historyAdvice([`namespace/${name}`, ...prefixFlag]);
  const remnant = `, so ${search.opened.snapshot.name} has only a remnant of it`;
  const point = deletion && search.past.lastPointIn(deletion.intact);
  const leads: Lead[] = [];
  if (deletion !== undefined && point !== undefined) {
    const sequel = opened?.kind === 'terminating' ? remnant : newest?.kind === 'intact' ? ', and it was created again' : '';
    const describe = command('kubectl', 'describe', 'namespace', name);
    const wait = newest?.kind === 'terminating' ? `. That fails while it is Terminating: \`${describe}\` shows what holds it` : '';
    const query = { registry, namespace: name, keyring: search.keyring, deletion, revision: point.revision };
    const isShown = showsRecreated || newest?.kind !== 'intact';
    const earlier = isShown ? await findContents(search, query, pipeAt) : { fact: '', advice: '' };
    leads.push({
      kind: newest?.kind === 'intact' ? 'recreated' : 'deleted',
      fact: `the deletion of namespace ${name} began ${search.whenText(deletion)}${earlier.fact}${sequel}`,
      advice: `to restore the namespace as it was before: \`${pipeAt(point)}\`${wait}${search.caveat(deletion, point, history)}${earlier.advice}`,
    });
  } else if (opened?.kind === 'terminating') {
    leads.push({ kind: 'deleted', fact: `the deletion of namespace ${name} began at ${opened.deletionTime}${remnant}`, advice: history });
  }
  if (present !== undefined)
    leads.push({
      kind: 'present',
      fact: `namespace ${name} exists at revision ${present.revision}`,
      advice: `to restore it with its objects of that time: \`${pipeAt(present)}\``,
    });
  const unfinished = leads[0]?.kind === 'deleted' ? undefined : search.unfinished(history);
  return unfinished === undefined ? leads : [...leads, unfinished];
}

/** Returns what to append to the lead of a namespace whose objects were deleted first. That may have been on purpose. */
async function findContents(
  search: DeletionSearch,
  query: ContentsQuery,
  pipeAt: (point: ReadablePoint) => string,
): Promise<Omit<Lead, 'kind'>> {
  const { groups, isComplete } = await findEarlierDeletions(search.past, query, search.invocation.context.signal);
  const sentences = groups.flatMap(({ names, deletion }) => {
    const lack = `That lacks ${safeLine(shortList(names, MAX_NAMES))}, whose deletion began ${search.whenText(deletion)}`;
    const point = search.past.lastPointIn(deletion.intact);
    return point === undefined ? [lack] : [lack, `To restore the namespace as it was before that: \`${pipeAt(point)}\``];
  });
  if (!isComplete) sentences.push('The quick search may have missed objects that were deleted before the namespace');
  const objects = groups.flatMap(({ names }) => names).length;
  return {
    fact: objects === 0 ? '' : `, after ${count(objects, 'object')} in it had been deleted`,
    advice: sentences.map((sentence) => `. ${sentence}`).join(''),
  };
}
