import { test } from 'vitest';
import { expectGenerated } from '../../test/support/generated-page.ts';
import { LAST, type Mark, MARK_NAMES, MARKS, NO, type Purpose, PURPOSES, type Tolerance } from './choice.ts';

function listOf(marks: Readonly<Record<Mark, Tolerance>>, tolerance: Tolerance): string {
  return MARK_NAMES.filter((mark) => marks[mark] === tolerance).join(', ');
}

const MARK_ROWS = MARK_NAMES.map((mark) => `| ${mark} | ${MARKS[mark].meaning} |`);
/** What the commands mean by `latest`. The other purposes are internal. */
const PUBLISHED: readonly Purpose[] = ['restore', 'read-latest', 'read-by-time', 'verify', 'status'];
const PURPOSE_ROWS = PUBLISHED.map((purpose) => {
  const { use, marks } = PURPOSES[purpose];
  return `| ${use} | ${listOf(marks, NO)} | ${listOf(marks, LAST)} |`;
});

const PAGE = `# Which backup counts

A command that gets no backup ID chooses the newest backup that is good enough for its purpose. So \`latest\` can be a different backup for \`restore\` than for \`export\`. An ID selects its backup, whatever marks it has. This page is generated from \`src/catalog/choice\` by \`npm run generate\`.

Newest means by the time of the data, not by revision, because a restore can lower the revision. With [trusted keys](../guides/encryption.md#sign), a backup without a trusted signature never counts, and an unsigned mark [never selects an older backup](backups.md#signatures).

## Marks

| mark | meaning |
|---|---|
${MARK_ROWS.join('\n')}

## Purposes

A last resort is chosen only if no better backup counts. Marks that a row does not name make no difference.

| purpose | never counts | last resort |
|---|---|---|
${PURPOSE_ROWS.join('\n')}

For \`verify\`, a damaged backup counts, or a second run would verify an older one and report success. If the newest backup is lagging, it also verifies the one that a restore uses.

A schedule backs up whatever runs at its endpoints, so the newest backup can be of a cluster that nobody has accepted. If \`latest\`, a time or a revision selects such a backup, every command that hands out data refuses: \`restore\`, \`recover\`, \`export\`, \`copy\`, \`get\`, and \`history\` or \`diff\` with \`--values\`. It prints two commands: for that backup, and for the same point in the accepted cluster. Run one of them, or \`accept-cluster\` if the cluster was rebuilt. \`recover\` without a source, listings, drills and \`verify\` go on.

If the cluster has [lost its data](../guides/backups.md#a-cluster-that-started-empty), \`restore\`, \`recover\` and the commands that read a backup refuse \`latest\` instead of choosing an earlier backup. The cluster may have been emptied on purpose. [Retention](backups.md#retention-rules) has its own rules.

## One etcd under several names

A backup with flags and without \`--cluster\` is stored as \`default\`, beside the service's \`main\`. A renamed cluster has two names too. So \`latest\`, \`--latest\`, \`--at now\` and \`recover\` without a source look for a newer, usable backup of the same etcd under the other names in their stores. \`--cluster\` or an ID turns that off.

| commands | if there is one |
|---|---|
| \`restore\` with its plan and preview, \`recover\`, \`hold\`, \`get --put\` | exit with 14, and print the command for each backup |
| \`export\`, \`copy\`, \`show\`, \`verify\`, \`drill\`, \`get\` and similar commands | use their own name, and name that backup in a note |

A backup is of the same etcd if it has the same cluster ID, and its records do not differ. So is a backup of the cluster that a recovery has built, or a restore at the same address. These cause no refusal:

* an unrelated etcd with the default cluster ID. If the backup cannot be decrypted, its member's name and address must match;
* a clone. One from a copied data directory gets a note until its data differs;
* a backup without a required signature, or one that the change log or a member's data already covers;
* a name that you may not read, or that cannot be read within 10 seconds.

Without a configuration file and \`--cluster\`, the stores decide the name:

| the stores have several names, and | the command uses |
|---|---|
| it is \`list\`, \`report\`, or \`verify\` or \`drill\` without an ID | [all names](../guides/clusters.md#commands-over-all-clusters) |
| it is \`prune\`, \`delete\`, \`sign\` or \`accept-cluster\` | none: it exits with 2 |
| it has a backup ID | the name of that backup |
| it is \`recover\` | the name of this host's member, if exactly one fits |
| they are \`default\` and one other name of the same etcd | the other name |

## Times

Give a time with its zone: \`2026-11-22T10:00Z\` for UTC, or \`2026-11-22T11:00+01:00\`. The times that etcd-warden prints have one.

A time without a zone is UTC, unless the host's local time would select different data. The command then prompts. With \`--yes\`, with \`--json\` or without a terminal, it exits with 14, and prints the command for each zone. This applies to \`--at\`, \`--since\`, \`--until\`, and a time in place of an ID. A local time in the future does not count, and a date in \`report\` is always UTC.
`;

test('the manual shows what the commands mean by latest', () => {
  expectGenerated('docs/reference/backup-choice.md', PAGE);
});
