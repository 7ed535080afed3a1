//! The files of the AWS tools: `~/.aws/credentials` and `~/.aws/config`, or what the environment names instead.
use std::env;
use std::fs;

pub struct Keys {
    pub id: String,
    pub secret: String,
    pub token: Option<String>,
}

pub fn keys() -> Option<Keys> {
    let profile = name();
    let credentials = read("AWS_SHARED_CREDENTIALS_FILE", "credentials");
    let config = read("AWS_CONFIG_FILE", "config");
    keys_in(&credentials, &profile).or_else(|| keys_in(&config, &config_section(&profile)))
}

pub fn region() -> Option<String> {
    let named = ["AWS_REGION", "AWS_DEFAULT_REGION"].into_iter().find_map(|key| env::var(key).ok());
    named.filter(|region| !region.is_empty()).or_else(|| setting("region"))
}

/// A value of the selected profile in the config file.
pub fn setting(key: &str) -> Option<String> {
    value(&read("AWS_CONFIG_FILE", "config"), &config_section(&name()), key)
}

/// For a profile without static keys: why it must not be skipped in favor of the machine's role.
pub fn unusable() -> Option<String> {
    let profile = name();
    let credentials = read("AWS_SHARED_CREDENTIALS_FILE", "credentials");
    let sources = ["role_arn", "credential_process", "sso_session", "sso_start_url", "login_session"];
    if let Some(key) = sources.into_iter().find(|key| value(&credentials, &profile, key).or(setting(key)).is_some()) {
        return Some(format!("the AWS profile {profile} gets its credentials by {key}, which is not supported"));
    }
    let has = |text: &str, section: &str| text.lines().any(|line| section_of(line.trim()) == Some(section));
    let exists = has(&credentials, &profile) || has(&read("AWS_CONFIG_FILE", "config"), &config_section(&profile));
    (profile != "default" && !exists).then(|| format!("the AWS profile {profile} (AWS_PROFILE) was not found"))
}

fn section_of(line: &str) -> Option<&str> {
    Some(line.strip_prefix('[')?.split_once(']')?.0.trim())
}

fn name() -> String {
    env::var("AWS_PROFILE").ok().filter(|name| !name.is_empty()).unwrap_or_else(|| "default".to_string())
}

fn config_section(profile: &str) -> String {
    if profile == "default" {
        profile.to_string()
    } else {
        format!("profile {profile}")
    }
}

fn read(variable: &str, file: &str) -> String {
    let path = env::var(variable).or_else(|_| env::var("HOME").map(|home| format!("{home}/.aws/{file}")));
    let text = path.ok().and_then(|path| fs::read_to_string(path).ok()).unwrap_or_default();
    text.trim_start_matches('\u{feff}').to_string()
}

fn keys_in(text: &str, section: &str) -> Option<Keys> {
    Some(Keys {
        id: value(text, section, "aws_access_key_id")?,
        secret: value(text, section, "aws_secret_access_key")?,
        token: value(text, section, "aws_session_token"),
    })
}

fn value(text: &str, section: &str, key: &str) -> Option<String> {
    let mut inside = false;
    for line in text.lines().map(str::trim) {
        if let Some(name) = section_of(line) {
            inside = name == section;
        } else if let (true, Some((name, value))) = (inside, line.split_once('=')) {
            if name.trim() == key && !value.trim().is_empty() {
                return Some(value.trim().to_string());
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_keys_of_a_section() {
        let text = "# mine\n[default]\naws_access_key_id = A\naws_secret_access_key=s=\n\n[ other ]\nregion = eu-1\n";
        let keys = keys_in(text, "default").unwrap();
        assert_eq!((keys.id.as_str(), keys.secret.as_str(), keys.token), ("A", "s=", None));
        assert!(keys_in(text, "other").is_none());
        assert_eq!(value(text, "other", "region").as_deref(), Some("eu-1"));
    }
}
