/**
 * Keeps an open page up to date. It changes only what differs, which preserves the scroll position, focus, text
 * selection and expanded details. Without the script the page still works, and shows the state at load time.
 */
export const SCRIPT = String.raw`
'use strict';
(() => {
  const REFRESH_INTERVAL_MS = 10000;
  const FETCH_TIMEOUT_MS = 8000;
  const lost = document.getElementById('lost');
  let timer;
  let fetching = false;

  async function refresh() {
    clearTimeout(timer);
    if (fetching || document.hidden) return;
    fetching = true;
    try {
      const response = await fetch(location.pathname, { cache: 'no-store', signal: AbortSignal.timeout(FETCH_TIMEOUT_MS) });
      if (!response.ok) throw new Error('status ' + response.status);
      update(new DOMParser().parseFromString(await response.text(), 'text/html'));
    } catch {
      showDisconnected();
    }
    fetching = false;
    timer = setTimeout(refresh, REFRESH_INTERVAL_MS);
  }

  /** A stale page must not look current. */
  function showDisconnected() {
    if (!lost.hidden) return;
    const asOf = document.querySelector('.as-of time').textContent;
    document.documentElement.classList.add('lost');
    document.title = 'No response – etcd-warden';
    lost.textContent = 'etcd-warden does not respond. This page shows the state as of ' + asOf + '.';
    lost.hidden = false;
    for (const time of document.querySelectorAll('time[title]')) time.textContent = time.title;
  }

  function update(next) {
    document.documentElement.classList.remove('lost');
    const focused = document.activeElement;
    const anchor = [...document.querySelectorAll('details')].find((element) => element.getBoundingClientRect().bottom > 0);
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
  addEventListener('pageshow', (event) => event.persisted && refresh());
  reveal();
  // A copy from the browser cache is already stale.
  const age = Date.now() - Date.parse(document.querySelector('.as-of time').dateTime);
  timer = setTimeout(refresh, Math.abs(age) > REFRESH_INTERVAL_MS ? 0 : REFRESH_INTERVAL_MS);
})();
`;
