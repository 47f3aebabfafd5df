'use strict';
// Says what a host lacks, before minutes are spent on packages, builds and tests.
const { find, probeVersion } = require('./find.cjs');
const { findGo, findGoPackage, OLDEST_GO } = require('./make.cjs');
const { listUnrecorded } = require('./programs.cjs');
const { plainError } = require('./support.cjs');
const { PROGRAMS } = require('./table.cjs');

const INSTALL_GO = `Install Go ${OLDEST_GO} or newer, then run the command again:
  Fedora, RHEL   sudo dnf install golang
  openSUSE       sudo zypper install go
  Arch           sudo pacman -S go
  others         https://go.dev/doc/install
Or add a directory with those binaries to ETCD_WARDEN_TOOLS.`;

async function checkPrerequisites(wanted) {
  if (process.platform !== 'linux')
    throw plainError(`etcd-warden needs Linux, but this is ${process.platform}. Use a Linux VM or container, or WSL 2 on Windows.`);

  const buildable = listUnrecorded(wanted).filter((name) => PROGRAMS[name].go || name === 'etcd-any');
  if (buildable.length === 0 || findGo() !== undefined) return;
  const hasApt = probeVersion('apt-get') !== undefined;
  const toBuild = buildable.filter((name) => !find(name) && !(hasApt && PROGRAMS[name].debian));
  if (toBuild.length === 0) return;

  const lacksGo = (reason) => plainError(`Go is needed to build ${toBuild.join(' and ')}, and ${reason}.\n${INSTALL_GO}`);
  if (!hasApt) throw lacksGo('this host has no apt to fetch it');
  await findGoPackage().catch((error) => Promise.reject(lacksGo(error.message)));
}

module.exports = { checkPrerequisites };
