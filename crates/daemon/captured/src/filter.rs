//! Compiles filters and describes what they do.

use trawl_control::{EffectiveFilter, ErrorCode, ErrorReply, LeftOut};
use trawl_filter::{Compiled, Exclusion, Expansion, Filter, FilterError, Options};

/// Compiles a filter; blocks for as long as the compiler takes.
pub(crate) fn compile(text: &str, tunnels: bool) -> Result<Compiled, FilterError> {
    let options = Options {
        literal: false,
        tunnels,
        tunnel_port: None,
    };
    trawl_filter::compile_with(text, &options)
}

/// Compiles a filter on a blocking thread.
pub(crate) async fn compile_off_thread(text: String, options: Options) -> Result<Compiled, ErrorReply> {
    match tokio::task::spawn_blocking(move || trawl_filter::compile_with(&text, &options)).await {
        Ok(compiled) => compiled.map_err(|e| error_reply(&e)),
        Err(_) => Err(ErrorReply::for_field(
            ErrorCode::Internal,
            "filter",
            "compiling the filter failed unexpectedly",
        )),
    }
}

/// Compiles the exclusion in this field of a request on a blocking thread.
pub(crate) async fn compile_exclusion(field: &str, text: String) -> Result<Option<Exclusion>, ErrorReply> {
    let refusal = |code, message: &str| ErrorReply::for_field(code, field, message);
    let compiled = tokio::task::spawn_blocking(move || Exclusion::compile_widened(&text)).await;
    compiled
        .map_err(|_| refusal(ErrorCode::Internal, "compiling the filter failed unexpectedly"))?
        .map_err(|error| refusal(ErrorCode::InvalidFilter, &error.to_string()))
}

/// The filter as a client sees it; `None` when everything is captured.
pub(crate) fn effective(compiled: Compiled) -> Option<EffectiveFilter> {
    let Expansion {
        vlan_tags,
        later_fragments,
        ip6_extension_headers,
        erspan,
        tunnels,
        left_out,
    } = compiled.expansion;
    (compiled.filter != Filter::Everything).then(|| EffectiveFilter {
        normalized: compiled.normalized,
        vlan_tags,
        later_fragments,
        ip6_extension_headers,
        erspan,
        tunnels,
        left_out: left_out
            .into_iter()
            .map(|out| LeftOut {
                layer: out.layer.as_str().into(),
                reason: out.reason,
            })
            .collect(),
    })
}

fn error_reply(error: &FilterError) -> ErrorReply {
    let code = match error {
        FilterError::RejectsAll => ErrorCode::FilterRejectsAll,
        FilterError::Internal(_) => ErrorCode::Internal,
        _ => ErrorCode::InvalidFilter,
    };
    ErrorReply::for_field(code, "filter", error.to_string())
}
