//! The console with a real schema registry.

use serde_json::{Value, json};

use crate::external::apicurio::Apicurio;
use crate::support::orders::{SCHEMAS, check_decoding};

#[test]
fn values_are_decoded_with_apicurio() {
    let registry = Apicurio::start();
    let agent: ureq::Agent = ureq::Agent::config_builder().proxy(None).build().into();
    let register = |(kind, schema, _): (&str, &str, _)| {
        let request = agent.post(format!("{}/subjects/{kind}/versions", registry.url()));
        let body = json!({"schemaType": kind, "schema": schema}).to_string();
        let response = request.content_type("application/vnd.schemaregistry.v1+json").send(body);
        let answer: Value = serde_json::from_reader(response.unwrap().into_body().into_reader()).unwrap();
        u32::try_from(answer["id"].as_u64().unwrap()).unwrap()
    };
    check_decoding(registry.url(), SCHEMAS.map(register));
}
