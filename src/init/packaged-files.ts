/** Reads the units and the example configuration that came with the running binary. */
import { hash } from 'node:crypto';
import { realpath } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isSea } from 'node:sea';
import { readText } from '../platform/instances/files.ts';
import { readUnitFiles } from '../platform/instances/unit-files.ts';
import { isHiddenFromService } from '../platform/sandbox.ts';
import { resolveLinks } from './directories.ts';
import { exists, type NewFile } from './files.ts';
import { DAEMON_UNIT, isUnitInstalled, UNIT_DIRECTORY } from './installed-service.ts';
import { word } from './units.ts';

const BINARY_PATH = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin'];
/** Hosts with a read-only /usr, such as Flatcar, keep their binaries here. */
const OPT_BINARY = '/opt/bin/etcd-warden';
const START_BY_NAME = /^ExecStart=etcd-warden(?= )/m;
/** Earlier versions search for the binary while they load a unit, and reject the unit before they read its drop-ins. */
const FIRST_WITH_LATE_SEARCH = 247;

/** The start of the SHA-256 of each example that the packages of 1.0.0 to 3.0.0 installed as the configuration. */
const INSTALLED_EXAMPLES = [
  '2cc2be5b8384ce29',
  '3c4cc8102c668ae1',
  '7892b9d4913c6b7d',
  '380836a431709fa1',
  '92fab6db368a5d36',
  '83d54da6c08e8326',
];

/** The Debian package, the RPM, and the tarball in /usr/local install the units. Other packages only contain them. */
export async function readMissingUnits(names: readonly string[]): Promise<{ readonly files: NewFile[]; readonly warnings: string[] }> {
  const files: NewFile[] = [];
  const warnings: string[] = [];
  for (const name of names) {
    if (await isUnitInstalled(name)) continue;
    const content = (await readPackagedFile(join('systemd', name))) ?? (await readTarballUnit(name));
    if (content !== undefined) files.push({ path: join(UNIT_DIRECTORY, name), content });
    else if (name === DAEMON_UNIT)
      warnings.push(`${name} is not installed: unpack the tarball of this release into /usr/local or /opt (docs/guides/install.md)`);
  }
  return { files, warnings };
}

/** @param newUnits the units that `init` will install */
export async function findBinaryWarnings(systemd: number | undefined, newUnits: readonly NewFile[]): Promise<string[]> {
  if (await isFoundBySystemd()) return [];
  const dropInWorks = systemd === undefined || systemd >= FIRST_WITH_LATE_SEARCH;
  const installed = await readUnitFiles(DAEMON_UNIT, '/');
  const planned = newUnits.find(({ path }) => path === join(UNIT_DIRECTORY, DAEMON_UNIT));
  const unit = planned !== undefined && 'content' in planned ? planned.content : installed?.files[0]?.text;
  const hasPathInUnit = unit !== undefined && !START_BY_NAME.test(unit);
  const hasPathInDropIn = installed?.service.argv[0]?.startsWith('/') === true;
  if (hasPathInUnit || (hasPathInDropIn && dropInWorks)) return [];
  const where = dropInWorks ? 'in a drop-in' : 'with `systemctl edit --full etcd-warden`, because a drop-in needs systemd 247';
  return [
    `systemd will not find etcd-warden: install it in /usr/local/bin, or set ExecStart= ${where} (docs/reference/systemd.md#drop-ins)`,
  ];
}

/** Returns whether a configuration file is an unchanged copy of this release's example, or of one that a package has installed. */
export async function isExample(path: string): Promise<boolean> {
  const [text, ...examples] = await Promise.all([
    readText(path),
    readText('/usr/share/etcd-warden/config.yaml'),
    readText('/usr/local/share/etcd-warden/config.yaml'),
    readPackagedFile('share/etcd-warden/config.yaml'),
    readPackagedFile('config/etcd-warden.yaml'),
  ]);
  if (text === undefined) return false;
  return examples.includes(text) || INSTALLED_EXAMPLES.some((digest) => hash('sha256', text).startsWith(digest));
}

/** @returns undefined also if the sandbox hides the binary, as in a home directory */
async function readTarballUnit(name: string): Promise<string | undefined> {
  const binary = await findOwnBinary();
  if (isHiddenFromService(binary)) return undefined;
  const unit = await readPackagedFile(join('lib/systemd/system', name));
  if (await isFoundBySystemd()) return unit;
  // A link to the directory of one release stays valid after an upgrade.
  const path = (await resolveLinks(OPT_BINARY)) === binary ? OPT_BINARY : binary;
  return unit?.replace(START_BY_NAME, () => `ExecStart=${word(path)}`);
}

/** @param path relative to the npm package, the checkout or the unpacked tarball */
async function readPackagedFile(path: string): Promise<string | undefined> {
  return readText(join(dirname(await findOwnBinary()), '..', path));
}

async function findOwnBinary(): Promise<string> {
  return isSea() ? process.execPath : realpath(process.argv[1] ?? '').catch(() => process.execPath);
}

async function isFoundBySystemd(): Promise<boolean> {
  return (await Promise.all(BINARY_PATH.map((directory) => exists(join(directory, 'etcd-warden'))))).includes(true);
}
