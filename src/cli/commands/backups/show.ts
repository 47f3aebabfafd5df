import { findBackup } from '../../../catalog/find.ts';
import { describeNeeds } from '../../../kubernetes/encryption/needed-keys.ts';
import { backupJson } from '../../output/backups.ts';
import { indented, type Text } from '../../output/text.ts';
import { withCatalog } from '../../selection.ts';
import { defineCommand } from '../../command.ts';

export const definition = defineCommand({
  description: 'Shows everything that is known about a backup: its manifest, copies, checks and holds.',
  examples: [['etcd-warden show latest --from s3://bucket/prefix', 'the newest backup']],
  mainFlags: ['from', 'cluster', 'json'],
  run: async (invocation) =>
    withCatalog(invocation, async ({ stores, catalog }) => {
      let backup = findBackup(catalog, invocation.arguments[0]!);
      if (backup.pruned !== undefined) {
        const { readChangesAndBases } = await import('../../../changes/cluster-changes.ts');
        backup = findBackup((await readChangesAndBases(stores, catalog, invocation.context)).catalog, backup.id);
      }
      const { kubernetes } = backup.manifest;
      const needs = kubernetes === undefined ? {} : { needs: describeNeeds(kubernetes) };
      const json = { ...backupJson(backup), ...needs, manifest: backup.manifest };
      return { json, text: describe(json) };
    }),
});

/** Formats nested data as indented `name: value` lines. */
function describe(value: object): Text {
  const names = Array.isArray(value) ? undefined : Object.keys(value);
  return Object.values(value).map((item: unknown, index) => {
    const name = names === undefined ? '-' : `${names[index]}:`;
    if (typeof item !== 'object') return `${name} ${typeof item === 'string' ? item : JSON.stringify(item)}`;
    return item === null || Object.keys(item).length === 0 ? `${name} -` : [name, indented(describe(item), 2)];
  });
}
