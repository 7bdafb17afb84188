//! Apache Kafka's definitions of requests and responses: their versions and fields.
//!
//! The other files here are generated for the APIs in the table of [`api`](super::api).

mod requests;
mod response_shapes;

/// Implements [`Response`]. The name of a list is followed by the error codes of its elements, in brackets.
macro_rules! responses {
    ($($response:ident $($throttled:ident)? { $($codes:tt)* })*) => {$(
        impl $crate::wire::Response for messages::$response {
            fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                responses!(@throttle self $($throttled)?)
            }

            #[allow(unused_variables, unused_mut, reason = "some responses have no error codes")]
            fn each_error_code(&mut self, mut visit: impl FnMut(&mut i16)) {
                responses!(@codes visit, self, $($codes)*);
            }
        }
    )*};
    (@throttle $response:ident) => { None };
    (@throttle $response:ident throttled) => { Some(&mut $response.throttle_time_ms) };
    (@codes $visit:ident, $of:expr,) => {};
    (@codes $visit:ident, $of:expr, $list:ident [$($inner:tt)*] $($rest:tt)*) => {
        for item in &mut $of.$list {
            responses!(@codes $visit, item, $($inner)*);
        }
        responses!(@codes $visit, $of, $($rest)*);
    };
    (@codes $visit:ident, $of:expr, $code:ident $($rest:tt)*) => {
        $visit(&mut $of.$code);
        responses!(@codes $visit, $of, $($rest)*);
    };
}

mod responses;

#[cfg(test)]
pub(super) use requests::struct_sizes;

use super::shape::Shape;

/// Apache Kafka's definition of a request.
#[derive(Debug)]
pub(super) struct Definition {
    /// The API key.
    key: i16,
    /// The first and last version, without unstable ones.
    pub(super) versions: (i16, i16),
    /// The first version with compact lengths and tagged fields (KIP-482).
    pub(super) flexible_from: i16,
    /// Whether the API is for brokers, not only for controllers.
    pub(super) is_for_brokers: bool,
    /// The fields.
    pub(super) request: Shape,
}

/// The definition of an API's request.
pub(super) const fn find(key: i16) -> &'static Definition {
    let mut row = 0;
    while row < requests::REQUESTS.len() {
        if requests::REQUESTS[row].key == key {
            return &requests::REQUESTS[row];
        }
        row += 1;
    }
    panic!("this API has no definition yet: run tests/message_definitions.py")
}

/// The fields of an API's response; `None` if the API is not supported.
pub(super) fn response_shape(key: i16) -> Option<Shape> {
    let all = response_shapes::RESPONSES;
    all.binary_search_by_key(&key, |(key, _)| *key).ok().map(|row| all[row].1)
}

/// The throttle time and error codes of a response.
pub trait Response {
    /// The throttle time; `None` if the API has none.
    fn throttle_time_ms(&mut self) -> Option<&mut i32>;

    /// Visits every error code, including 0 for success.
    fn each_error_code(&mut self, visit: impl FnMut(&mut i16));
}
