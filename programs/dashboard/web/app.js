// The frame of the page: navigation, language, colours, the login, and which view is shown.
import { h, redraw, start } from './dom.js';
import { follow, live, logIn, logOut } from './api.js';
import { leaveNode, nodeView } from './node.js';
import { overview, status, verdict } from './overview.js';
import { button, closeDialog, dialog, failure, field, form } from './parts.js';
import { language, speak, t } from './words.js';

const root = document.documentElement;
const dark = matchMedia('(prefers-color-scheme: dark)');
const theme = () => localStorage.getItem('theme') ?? (dark.matches ? 'dark' : 'light');

// The first view does without the modules of Keys and Console. A browser never repeats an import that has failed.
const modules = {};
function load(name) {
  if (!(name in modules) && !live.lost) {
    modules[name] = null;
    import(`./${name}.js`).then((module) => { modules[name] = module; redraw(); });
  }
  return modules[name];
}

const credentials = { user: '', password: '', error: null };

const loginView = () => h('section.card.login', { 'aria-labelledby': 'login' }, h('h2', { id: 'login' }, t('login')), h('p.quiet', t('login.help')),
  live.sessionEnded && h('p.risk', t('login.ended')),
  form(() => logIn(credentials.user, credentials.password).catch((error) => { credentials.error = error; }),
    field(t('column.user'), credentials, 'user', { autocomplete: 'username', placeholder: 'default', mount: (e) => e.focus() }),
    field(t('login.password'), credentials, 'password', { type: 'password', autocomplete: 'current-password' }),
    failure(credentials.error), h('div.buttons', h('button.main', t('login')))));

function header(view) {
  const other = language === 'zh' ? 'en' : 'zh';
  const link = (name, href) => h('a', { href, 'aria-current': view === href.slice(1).split('/')[0] && 'page', onclick: () => { live.asksLogin &&= !live.picture; } }, t(`view.${name}`));
  return h('header', h('span.brand', 'kvorum', live.picture && h('bdi.name', live.picture.name)),
    h('nav', { 'aria-label': t('views') }, link('overview', '#'), link('keys', modules.keys?.keysAddress() ?? '#keys'), link('console', '#console')),
    h('div.buttons',
      button(other === 'zh' ? '中文' : 'English', () => { localStorage.setItem('language', other); speak(other); }, { class: 'slight', lang: other }),
      button(t(theme() === 'dark' ? 'theme.light' : 'theme.dark'), () => localStorage.setItem('theme', theme() === 'dark' ? 'light' : 'dark'), { class: 'slight' }),
      live.session ? button(t('logout', live.session.user), logOut, { class: 'slight' })
        : live.picture && button(t('login'), () => { live.asksLogin = true; }, { class: 'slight' })));
}

// The tab of the browser shows the deployment's name and the first line, for somebody who is working in another one.
function markTab() {
  const [level, says] = verdict();
  document.title = live.picture ? `${live.picture.name} · ${t(says.key, ...says.args ?? [])} · kvorum` : 'kvorum';
  const color = { bad: 'e5484d', warn: 'e0a030', good: '3aa876', note: '888' }[level];
  const icon = `data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 2 2'%3E%3Ccircle cx='1' cy='1' r='.8' fill='%23${color}'/%3E%3C/svg%3E`;
  const link = document.querySelector('link[rel=icon]');
  if (link.getAttribute('href') !== icon) link.href = icon;
}

function page() {
  const [view, encoded = ''] = location.hash.slice(1).split('/');
  const node = new URLSearchParams(`a=${encoded}`).get('a'); // unlike decodeURIComponent it accepts any text
  const show = new Map([['keys', () => load('keys')?.keysView(encoded)], ['console', () => load('console')?.consoleView()],
    ['node', () => nodeView(node)]]).get(view) ?? overview;
  root.dataset.theme = theme();
  markTab();
  return [
    header(view),
    h('main', (live.picture || !live.asksLogin) && status(show === overview && !live.asksLogin),
      live.asksLogin ? loginView() : live.picture?.ready && h('div.view', { key: view, class: live.lost && 'stale' }, show())),
    !live.asksLogin && dialog(),
  ];
}

addEventListener('hashchange', () => { closeDialog(); leaveNode(); scrollTo(0, 0); redraw(); });
dark.addEventListener('change', redraw);
follow();
await speak(language);
start(document.getElementById('app'), page);
