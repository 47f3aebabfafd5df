import { favicon } from './html.ts';

/**
 * Keeps an open page up to date. It changes only what differs, which preserves the scroll position, focus, text
 * selection and expanded details. Without the script the page still works, and shows the state at load time.
 */
export const SCRIPT = String.raw`
'use strict';
(() => {
  const REFRESH_INTERVAL_MS = 10000;
  const HIDDEN_REFRESH_INTERVAL_MS = 30000;
  const FETCH_TIMEOUT_MS = 8000;
  /** A browser may delay the timers of a hidden tab to one a minute. */
  const MAX_AGE_MS = 120000;
  let timer;
  let fetching = false;
  let updatedMs = Date.now();

  async function refresh() {
    clearTimeout(timer);
    if (fetching) return;
    fetching = true;
    // The host has slept, and the network may take a while.
    if (Date.now() - updatedMs > MAX_AGE_MS && !isStale()) showPaused();
    try {
      const url = location.pathname + (document.hidden ? '?hidden' : '');
      const response = await fetch(url, { cache: 'no-store', signal: AbortSignal.timeout(FETCH_TIMEOUT_MS) });
      if (!response.ok) throw new Error('status ' + response.status);
      update(new DOMParser().parseFromString(await response.text(), 'text/html'));
      updatedMs = Date.now();
    } catch {
      showStale('etcd-warden does not respond', 'Check the daemon, and your connection to it.');
    }
    fetching = false;
    timer = setTimeout(refresh, document.hidden ? HIDDEN_REFRESH_INTERVAL_MS : REFRESH_INTERVAL_MS);
  }

  function isStale() {
    return document.documentElement.classList.contains('stale');
  }

  function showPaused() {
    showStale('This page is out of date', 'The browser has paused it.');
  }

  /** Nothing on a stale page may look current. The next update undoes all of this. */
  function showStale(headline, advice) {
    const all = (selector) => document.querySelectorAll(selector);
    const detail = advice + ' Below is the state of ' + document.querySelector('.as-of time').textContent + '.';
    // A screen reader would announce each change.
    if (document.getElementById('headline').textContent === headline) return;
    document.title = headline;
    document.querySelector('link').href = '${favicon('unknown')}';
    document.querySelector('.glance').className = 'glance unknown';
    document.getElementById('headline').textContent = headline;
    document.getElementById('detail').textContent = detail;
    if (isStale()) return;
    document.documentElement.classList.add('stale');
    for (const use of all('.icon use')) use.setAttribute('href', '#unknown');
    for (const label of all('.verdict')) label.textContent = 'was ' + label.textContent;
    for (const time of all('time[title]')) time.textContent = time.title;
  }

  function update(next) {
    // After an upgrade, the new page needs its own styles and script.
    const codeOf = (page) => [...page.querySelectorAll('style, script')].map((element) => element.textContent).join();
    if (codeOf(next) !== codeOf(document)) return location.reload();
    document.documentElement.classList.remove('stale');
    const focused = document.activeElement;
    const anchor = [...document.querySelectorAll('.cluster')].find((element) => element.getBoundingClientRect().bottom > 0);
    const top = anchor && scrollY > 0 ? anchor.getBoundingClientRect().top : undefined;
    document.title = next.title;
    merge(document.querySelector('link'), next.querySelector('link'));
    merge(document.body, next.body);
    if (top !== undefined && anchor.isConnected) scrollBy({ top: anchor.getBoundingClientRect().top - top, behavior: 'instant' });
    if (focused !== document.activeElement && focused.isConnected) focused.focus({ preventScroll: true });
  }

  function merge(old, next) {
    if (old.nodeType !== 1) {
      if (old.data !== next.data) old.data = next.data;
      return;
    }
    if (old.localName === 'script') return;
    // A cluster stays expanded once the user or a verdict has expanded it.
    const open = old.localName === 'details' && (old.open || (next.open && old.dataset.verdict !== next.dataset.verdict));
    for (const { name } of [...old.attributes]) if (!next.hasAttribute(name) && name !== 'open') old.removeAttribute(name);
    for (const { name, value } of next.attributes) if (old.getAttribute(name) !== value && name !== 'open') old.setAttribute(name, value);
    if (open) old.open = true;
    const known = new Map([...old.children].filter(({ id }) => id).map((child) => [child.id, child]));
    let at = old.firstChild;
    for (const child of [...next.childNodes]) {
      const same = child.id ? known.get(child.id) : at && !at.id && at.nodeName === child.nodeName ? at : undefined;
      if (same === undefined) {
        old.insertBefore(document.importNode(child, true), at);
        continue;
      }
      if (same === at) at = at.nextSibling;
      else old.insertBefore(same, at);
      merge(same, child);
    }
    while (at) {
      const gone = at;
      at = at.nextSibling;
      gone.remove();
    }
  }

  /** Not every browser opens the details that a link leads into. */
  function reveal() {
    const target = location.hash && document.getElementById(location.hash.slice(1));
    const details = target && target.closest('details');
    if (details && !details.open) {
      details.open = true;
      target.scrollIntoView();
    }
  }

  addEventListener('hashchange', reveal);
  document.addEventListener('visibilitychange', refresh);
  // A frozen tab runs no timers, but still shows its icon.
  document.addEventListener('freeze', showPaused);
  document.addEventListener('resume', refresh);
  addEventListener('pageshow', (event) => event.persisted && refresh());
  reveal();
  // A copy from the browser cache is already stale.
  const age = Date.now() - Date.parse(document.querySelector('.as-of time').dateTime);
  timer = setTimeout(refresh, Math.abs(age) > REFRESH_INTERVAL_MS ? 0 : REFRESH_INTERVAL_MS);
})();
`;
