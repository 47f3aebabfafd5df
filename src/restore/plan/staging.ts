/**
 * Builds the commands that write to the staging directories of a plan. Only the user who runs them can read those.
 *
 * `mkdir` fails on whatever another user has put there, and the removal before it lets the operator repeat the command.
 * So no two commands may write to the same directory on one host.
 */
import { basename, dirname } from 'node:path/posix';
import { Block, type Command } from '../../step.ts';
import { inQuotes, quote } from '../../util/quote.ts';
import { and, described, runBy } from '../../util/script.ts';
import { sshTo } from './step.ts';

const LINE_LENGTH = 120;

/**
 * A private directory of the same user stays: it may have the only copy of an etcd binary or of a failing disk, and a repeated
 * command may fail. `stat` does not follow a link. Its own shell keeps the umask out of the operator's.
 */
export function inStagingDir(directory: string, then: Command): Command {
  const creation = '[ "$(stat -c %u:%a $d 2>&1)" = $(id -u):700 ] || { rm -rf $d; mkdir $d; }';
  return runBy('sh -c', [`umask 077; d=${quote(directory)}`, and(creation, then)]);
}

/**
 * Creates the directory anew on another host, for a copy. It has at most two lines, because a plan has it for each host.
 * @param then refers to the directory as `$d`
 */
export function inStagingDirOn(host: string, directory: string, then: string): Command {
  const creation = `umask 077; d=${quote(directory)}; rm -rf $d; mkdir $d &&`;
  const line = `${sshTo(host)} ${quote(`${creation} ${then}`)}`;
  return line.length <= LINE_LENGTH ? line : new Block(line, `${sshTo(host)} ${inQuotes(`${creation}\n  ${then}`)}`.split('\n'));
}

export function exportToStagingDir(directory: string, exportCommand: Command): Command {
  return described('Export the data to a file that only you can read.', inStagingDir(directory, exportCommand));
}

/** Builds a command that writes its standard input to a file in the staging directory of another host. */
export function receiveOn(host: string, file: string): Command {
  return inStagingDirOn(host, dirname(file), `cat >$d/${quote(basename(file))}`);
}

export function removalOf(directory: string): string {
  return `rm -rf ${quote(directory)}`;
}

/** Returns the file to which a plan saves a member's data. Later steps read it, and write to the staging directory. */
export function savedDataIn(stagingDir: string): string {
  return `${stagingDir}-saved/survivor.db`;
}
