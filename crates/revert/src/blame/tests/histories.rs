//! Random histories of two apps. Each revert gives the files of the state before the failed commit,
//! apart from later edits and the workloads that it names.

use super::random::SeededRandom;
use super::*;

const APPS: [&str; 2] = ["bot", "web"];

/// `configMap` and `key` are renamed, and `file` moves the Deployment or the values.
const FIELDS: [&str; 8] = ["tag", "models", "configMap", "key", "secret", "host", "comment", "file"];

/// The value of each field of each app.
type State = BTreeMap<(&'static str, &'static str), String>;

fn deployment(state: &State, app: &'static str) -> String {
    let [tag, _, config_map, key, _, _, comment, _] = FIELDS.map(|field| &state[&(app, field)]);
    format!(
        "---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {{name: {app}}}\n# {comment}\nspec:\n  template:\n    spec:\n      \
         containers:\n      - name: main\n        image: {app}:{tag}\n        envFrom: [{{configMapRef: {{name: {config_map}}}}}]\n        \
         env: [{{name: KEY, valueFrom: {{secretKeyRef: {{name: {app}, key: {key}}}}}}}]\n"
    )
}

fn manifests(state: &State) -> Files {
    let mut files = Files::new();
    for app in APPS {
        let [_, models, config_map, key, secret, host, _, file] = FIELDS.map(|field| &state[&(app, field)]);
        files.entry(format!("{file}.yaml")).or_default().push_str(&deployment(state, app));
        let others = format!(
            "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {config_map}}}\ndata: {{MODELS: {models}}}\n\
             ---\napiVersion: v1\nkind: Secret\nmetadata: {{name: {app}}}\nstringData: {{{key}: {secret}}}\n\
             ---\napiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {{name: {app}}}\nspec: {{rules: [{{host: {host}}}]}}\n"
        );
        files.insert(format!("{app}.yaml"), others);
    }
    files
}

/// The values with which a chart would render [`manifests`].
fn values(state: &State) -> Files {
    let mut files = Files::new();
    for app in APPS {
        let [tag, models, config_map, key, secret, host, comment, file] = FIELDS.map(|field| &state[&(app, field)]);
        let models = models.replace(' ', "\n  - ");
        let text = format!(
            "{app}:\n  # {comment}\n  tag: {tag}\n  models:\n  - {models}\n  configMap: {config_map}\n  keys:\n    {key}: {secret}\n  host: {host}\n"
        );
        files.entry(format!("{file}.yaml")).or_default().push_str(&text);
    }
    files
}

/// The fields that one commit changes.
fn edit(state: &State, random: &mut SeededRandom) -> State {
    let place = (APPS[usize::from(random.is_in_percent(30))], FIELDS[usize::try_from(random.below(8)).unwrap()]);
    let word = format!("w{}", random.next_number());
    let Some((first, rest)) = state[&place].split_once(' ') else { return [(place, word)].into() };
    let list = match random.below(3) {
        0 => format!("{rest} {word}"),
        1 => format!("{rest} {first}"),
        _ => format!("{word} {first} {rest}"),
    };
    [(place, list)].into()
}

fn with(state: &State, edits: &State) -> State {
    state.clone().into_iter().chain(edits.clone()).collect()
}

/// Whether Serin pushes a revert. `None`: it plans none.
fn check(seed: u64) -> Option<bool> {
    let random = &mut SeededRandom::new(seed);
    let files = if random.is_in_percent(50) { manifests } else { values };
    let mut first =
        State::from_iter(APPS.into_iter().flat_map(|app| FIELDS.map(|field| ((app, field), format!("{app}{field}")))));
    for app in APPS {
        first.extend([((app, "models"), format!("red green {app}blue black")), ((app, "file"), "apps".to_owned())]);
    }
    // Serin reads a merge as one change of the branch, with the edits of all its commits.
    let stable = with(&first, &edit(&first, random));
    let merged = State::from_iter((0..=random.below(3)).flat_map(|_| edit(&first, random)));
    let failed = with(&stable, &merged);
    let later = if random.is_in_percent(50) { edit(&failed, random) } else { State::new() };
    let now = with(&failed, &later);
    if FIELDS[..4].iter().all(|field| stable[&("bot", *field)] == failed[&("bot", *field)]) {
        return None;
    }
    let live = |state| objects(&String::from_iter(manifests(state).into_values()));
    let app = app("bot", &live(&stable), &live(&failed));
    let deployed = if random.is_in_percent(50) { 1..2 } else { 0..0 };
    let history = PathHistory { possible: 0..2, deployed, ..history(&[&first, &stable, &failed, &now].map(files), 0) };
    let guilty = history.blame(&app.change, &AppInputs::all()).ok()?;
    let revert = guilty.plan_revert(&app, Some(&BTreeSet::new()));
    let reverted = applied(&revert, &files(&now))?;

    let before = with(&stable, &later);
    let mut expected = files(&before);
    if !revert.kept.is_empty() {
        assert!(revert.kept.iter().all(|kept| kept.starts_with("Deployment web in ")), "seed {seed}");
        for text in expected.values_mut() {
            *text = text.replace(&deployment(&before, "web"), &deployment(&now, "web"));
        }
    }
    assert_eq!(reverted, expected, "seed {seed}: {merged:?}, and then {later:?}: {:?}", guilty.commits);
    let has_new_secret = APPS.iter().any(|app| stable[&(*app, "secret")] != failed[&(*app, "secret")]);
    assert!(revert.doubt.is_some() || !has_new_secret, "seed {seed}");
    Some(revert.doubt.is_none())
}

#[test]
#[ignore = "slow"]
fn each_revert_gives_a_state_that_a_person_has_committed() {
    let seeds = std::env::var("SEEDS").map_or(0, |seeds| seeds.parse().unwrap()).max(1000);
    let (pushed, doubted): (Vec<bool>, Vec<bool>) = (0..seeds).filter_map(check).partition(|is_pushed| *is_pushed);
    assert!(pushed.len() > 100 && doubted.len() > 100, "{} pushed, {} in doubt", pushed.len(), doubted.len());
}
