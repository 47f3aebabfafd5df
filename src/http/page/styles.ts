/** Every color has a contrast ratio of at least 4.5 against its background, in both color schemes. */
export const STYLES = `
:root {
  color-scheme: light dark;
  --page: #f3f5f7; --card: #fff; --ink: #17202b; --soft: #556070; --line: #dce1e7; --code: #eef1f4;
  --ok: #0f6e4c; --ok-soft: #7fbfa5; --ok-back: #e3f2eb;
  --warn: #8a5200; --warn-fill: #d98a1c; --warn-back: #fcf0da;
  --bad: #b3202a; --bad-back: #fdeceb; --alarm: #a81c26; --unknown: #556070;
  --link: #1f5da8;
}
@media (prefers-color-scheme: dark) {
  :root {
    --page: #0f1318; --card: #171d24; --ink: #e7ebf0; --soft: #9ba7b5; --line: #2a323c; --code: #0f1419;
    --ok: #5fcba0; --ok-soft: #2f7a5e; --ok-back: #12291f;
    --warn: #eab65c; --warn-fill: #d19a3c; --warn-back: #2c2312;
    --bad: #ff948e; --bad-back: #33191b; --alarm: #96202a; --unknown: #9ba7b5;
    --link: #86b7f2;
  }
}
* { box-sizing: border-box; }
html { overflow-anchor: none; -webkit-text-size-adjust: 100%; }
body {
  margin: 0 auto; max-width: 76rem; padding: 0 clamp(.75rem, 3vw, 2rem) 2rem; background: var(--page); color: var(--ink);
  font: 1rem/1.5 system-ui, -apple-system, "Segoe UI", Roboto, "Noto Sans", sans-serif; font-variant-numeric: tabular-nums; overflow-wrap: anywhere;
}
h1, h2, h3, h4, p, ul, ol, dl, dd, figure { margin: 0; padding: 0; }
ul { list-style: none; }
small { display: block; font-size: .8125rem; color: var(--soft); font-weight: 400; }
code, pre { font: .875em/1.5 ui-monospace, SFMono-Regular, Menlo, Consolas, "DejaVu Sans Mono", monospace; }
code { background: var(--code); border-radius: .25rem; padding: .1em .3em; }
pre { background: var(--code); border-radius: .375rem; padding: .625rem .75rem; margin: .375rem 0 0; white-space: pre-wrap; }
pre code { padding: 0; font-size: 1em; } pre span { display: inline-block; }
a { color: var(--link); }
:focus-visible { outline: 3px solid var(--link); outline-offset: 2px; border-radius: .25rem; }
[hidden] { display: none !important; }
.hidden { position: absolute; width: 1px; height: 1px; overflow: hidden; clip-path: inset(50%); white-space: nowrap; }
.symbols { position: absolute; width: 0; height: 0; }
.note { font-size: .875rem; color: var(--soft); }

.icon { width: 1.25em; height: 1.25em; flex: none; color: var(--unknown); }
.icon.ok { color: var(--ok); } .icon.warn { color: var(--warn); } .icon.bad { color: var(--bad); }
symbol circle, .shape { fill: currentColor; stroke: currentColor; stroke-linejoin: round; }
symbol path:not(.shape) { fill: none; stroke: var(--hole, var(--card)); stroke-width: 2.6; stroke-linecap: round; stroke-linejoin: round; }
symbol .ring { fill: none; stroke-width: 2.4; }
symbol path.dark:not(.shape) { stroke: currentColor; }

header, footer { display: flex; flex-wrap: wrap; justify-content: space-between; gap: .25rem 1.5rem; padding: .875rem 0; font-size: .875rem; color: var(--soft); }
.brand { font-weight: 650; color: var(--ink); }
footer { display: block; padding-top: 2rem; }

.glance { display: grid; grid-template-columns: auto 1fr; align-items: center; gap: 1.25rem 1.25rem; padding: clamp(1.25rem, 3vw, 2rem); border-radius: 1rem; background: var(--card); }
.glance > .icon { width: clamp(2.75rem, 7vw, 4rem); height: clamp(2.75rem, 7vw, 4rem); }
.glance h1 { font-size: clamp(1.5rem, 4.4vw, 2.5rem); line-height: 1.15; font-weight: 700; letter-spacing: -.02em; text-wrap: balance; }
.glance .headline p { margin-top: .375rem; font-size: 1.0625rem; } #detail:empty { display: none; }
.glance dl { grid-column: 1 / -1; display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 8.5rem), 1fr)); gap: 1rem 1.5rem; }
.glance dd { font-size: 1.25rem; font-weight: 650; line-height: 1.3; }
.glance.ok { --hole: var(--ok-back); background: var(--hole); } .glance.warn { --hole: var(--warn-back); background: var(--hole); }
.glance.bad { --hole: var(--alarm); background: var(--hole); color: #fff; }
.glance.bad .icon { color: #fff; } .glance.bad small, .glance.bad dt { color: #ffdedb; }
dt { font-size: .8125rem; color: var(--soft); }
.glance.ok dt, .glance.ok small, .glance.warn dt, .glance.warn small { color: var(--ink); opacity: .8; }

.stale .glance { --hole: var(--ink); position: sticky; top: 0; z-index: 1; gap: 1rem; padding: 1rem 1.25rem; background: var(--ink); color: var(--page); }
.stale .glance > .icon { width: 2.5rem; height: 2.5rem; color: inherit; } .stale .glance h1 { font-size: clamp(1.25rem, 4vw, 2rem); }
.stale .glance dl, .stale nav, .stale .jobs, .stale .next, .stale .facts small > time:only-child { display: none; }
.stale main > :not(.glance) { filter: grayscale(1); } .stale .icon, .stale .verdict { color: var(--unknown); }
.stale .body { scroll-margin-top: 12rem; }

h2 { font-size: 1.125rem; margin: 2rem 0 .75rem; }
nav { margin-top: 1.5rem; }
nav p { font-size: .875rem; color: var(--soft); margin-bottom: .5rem; }
nav ul { display: grid; grid-template-columns: repeat(auto-fill, minmax(min(11rem, 45%), 1fr)); gap: .5rem; }
nav a { display: flex; align-items: center; gap: .5rem; height: 100%; padding: .5rem .75rem; border-radius: .5rem; background: var(--card); color: var(--ink); text-decoration: none; line-height: 1.25; }
nav a:hover { text-decoration: underline; }
nav a.bad { background: var(--bad-back); font-weight: 650; } nav a.warn { background: var(--warn-back); }

.cluster { background: var(--card); border-radius: .75rem; margin-bottom: .625rem; }
.cluster > summary { display: flex; flex-wrap: wrap; align-items: center; gap: .25rem .75rem; padding: .875rem 1.25rem; cursor: pointer; list-style: none; border-radius: .75rem; }
.cluster > summary::-webkit-details-marker { display: none; }
.cluster > summary::after { content: ""; width: .5rem; height: .5rem; border: solid var(--soft); border-width: 0 2px 2px 0; transform: rotate(45deg) translate(-2px, -2px); }
.cluster[open] > summary::after { transform: rotate(-135deg) translate(-2px, -2px); }
summary h3 { font-size: 1.125rem; flex: 1 1 8rem; }
.verdict { font-size: .8125rem; font-weight: 600; margin-left: .375rem; color: var(--unknown); white-space: nowrap; }
.verdict.ok { color: var(--ok); } .verdict.warn { color: var(--warn); } .verdict.bad { color: var(--bad); }
[open] > summary .key { display: none; }
.key { display: flex; flex-wrap: wrap; gap: 0 1.25rem; font-size: .875rem; color: var(--soft); }
.body { padding: .25rem 1.25rem 1.25rem; scroll-margin-top: 4.5rem; display: grid; gap: 1.5rem; }
.body > * { min-width: 0; }
h4, caption { font-size: .9375rem; font-weight: 650; text-align: left; margin: 0; padding: 0 0 .5rem; }

.daemon { margin-top: 1.5rem; }
.findings { display: grid; gap: .625rem; }
.findings > li { display: flex; gap: .875rem; padding: 1rem; border-radius: .625rem; background: var(--warn-back); }
.findings > li.bad { background: var(--bad-back); }
.findings > li > div { min-width: 0; flex: 1; max-width: 52rem; }
.findings :is(h2, h3, h4) { font-size: 1.0625rem; margin: 0; padding: 0; line-height: 1.35; }
.findings code, .findings pre { background: var(--card); } .findings pre code { background: none; }
.measured { font-weight: 500; } .why, .evidence { font-size: .9375rem; }
.evidence { list-style: disc; padding-left: 1.125rem; }
.steps { padding-left: 1.25rem; margin-top: .25rem; } .steps li { margin-top: .5rem; } .steps strong { font-weight: 650; }
.steps:has(> :only-child) { list-style: none; padding-left: 0; } pre + .why { margin-top: .375rem; }
.more > summary { cursor: pointer; font-size: .9375rem; } .findings .more > summary { margin-top: .625rem; } .more > :not(summary) { margin-top: .5rem; }
.lead { margin-top: .625rem; } .lead .findings > li { padding: 1.25rem clamp(1.25rem, 3vw, 2rem); border-radius: 1rem; } .lead .measured { font-size: 1.125rem; }

.facts { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 8.5rem), 1fr)); gap: .875rem 1.25rem; }
.facts dd { font-weight: 600; }
.facts .bad dd { color: var(--bad); } .facts .warn dd { color: var(--warn); }

.timeline { margin-top: 1.125rem; }
.timeline > svg { display: block; width: 100%; height: 3rem; }
.proved { fill: var(--ok); } .plain { fill: var(--ok-soft); } .faulty { fill: var(--warn-fill); } .none { fill: var(--soft); opacity: .55; } .unread { fill: var(--soft); opacity: .15; }
.gap { fill: var(--bad); } .gaps { font-size: .875rem; margin-top: .75rem; } .gaps h5 { font-size: inherit; margin: 0; }
.timeline .ok { fill: var(--link); } .timeline .failed { fill: var(--bad); }
.axis { display: grid; grid-template-columns: repeat(3, 1fr) auto; font-size: .75rem; color: var(--soft); padding-top: .25rem; }
.axis span:last-child { margin-left: -4rem; text-align: right; }
figcaption { font-size: .875rem; margin-top: .375rem; }
.legend { display: flex; flex-wrap: wrap; gap: .125rem 1rem; font-size: .8125rem; color: var(--soft); margin-top: .375rem; }
.legend li { display: flex; align-items: center; gap: .375rem; } .legend svg { width: .375rem; height: 1.25rem; }

.columns { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 24rem), 1fr)); gap: 1.5rem 2.5rem; }
.columns > * { min-width: 0; } .columns > div { display: grid; gap: 1.5rem; align-content: start; }
table { width: 100%; border-collapse: collapse; font-size: .875rem; }
th, td { padding: .4375rem .75rem .4375rem 0; text-align: left; vertical-align: top; border-top: 1px solid var(--line); overflow-wrap: anywhere; }
td:not(:last-child), thead th { overflow-wrap: normal; }
th:last-child, td:last-child { padding-right: 0; }
thead th { color: var(--soft); font-weight: 500; font-size: .8125rem; border: 0; padding-top: 0; }
tbody th { font-weight: 600; }
.problem { color: var(--bad); }
tr.leader td.role { font-weight: 650; } tr.unreachable td.role { color: var(--bad); font-weight: 650; }
table + .note { margin-top: .5rem; }
.many .icon { vertical-align: -.25em; margin-right: .5rem; } .many .problem { padding-left: 1.75rem; }
section > .many { display: block; overflow-x: auto; }
.quota { font-size: .9375rem; }
.bar { display: block; width: 100%; height: .5rem; border-radius: .25rem; margin: .375rem 0; }
.bar rect { fill: var(--line); } .bar .ok { fill: var(--ok); } .bar .warn { fill: var(--warn-fill); } .bar .bad { fill: var(--bad); }

.jobs { display: grid; gap: .75rem; } .jobs small { display: inline; margin-left: .5rem; }
progress { display: block; width: 100%; height: .5rem; margin-top: .25rem; accent-color: var(--link); }

@media (max-width: 40rem) {
  .cluster > summary { padding: .875rem 1rem; } .body { padding: .25rem 1rem 1rem; }
  summary .key { order: 1; flex-basis: 100%; padding-left: 2rem; }
  .findings > li { padding: .875rem; gap: .625rem; }
}
@media (prefers-reduced-motion: no-preference) { html { scroll-behavior: smooth; } }
@media print {
  :root { --page: #fff; --card: #fff; }
  body { max-width: none; font-size: 10pt; }
  .glance, .findings > li, .cluster { --hole: #fff !important; border: 1px solid #999; background: #fff !important; color: #000 !important; }
  .glance, .findings > li, section section, tr { break-inside: avoid-page; } h2 { break-after: avoid-page; }
  .glance.bad .icon { color: var(--bad); } .glance.bad small, .glance.bad dt { color: #444; }
  nav, .cluster > summary::after { display: none; }
  details::details-content { content-visibility: visible; display: block; height: auto; }
  svg { print-color-adjust: exact; }
}
`;
