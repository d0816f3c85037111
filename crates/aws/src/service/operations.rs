//! The table of a service's operations.

/// Defines `OPERATIONS`, and a function `dispatch` that calls the method of an operation.
///
/// Each row has the operation's name, its method, the members of its input in the module `model`, and whether
/// it changes anything. `dispatch(service, name, request)` calls `$invoke(service, request, method)`, which
/// decodes the method's input and encodes its output.
#[macro_export]
macro_rules! operations {
    (
        fn dispatch(&$service:ty, $request:ty) -> $output:ty = $invoke:path;
        $($name:ident $method:ident $members:ident $changes:literal,)+
    ) => {
        /// All operations of the API, with the members of their inputs.
        pub const OPERATIONS: &[$crate::Operation] = &[
            $($crate::Operation { name: stringify!($name), input: model::$members, changes: $changes },)+
        ];

        fn dispatch(service: &$service, name: &str, request: $request) -> Result<$output, $crate::Exception> {
            match name {
                $(stringify!($name) => $invoke(service, request, <$service>::$method),)+
                _ => Err($crate::Service::api(service).internal("There is no such operation.")),
            }
        }
    };
}
