//! A macro that generates a service's list of operations and its dispatch function from one table.

/// Defines `OPERATIONS`, and a function `dispatch` that calls the method of an operation.
///
/// The first line declares the types of `dispatch`, and the function `$invoke`. Each further row has four
/// columns:
///
/// 1. the operation's name,
/// 2. the method that implements the operation,
/// 3. the constant in the calling crate's `model` module that lists the input members,
/// 4. whether the operation changes anything.
///
/// `dispatch(service, name, request)` calls `$invoke(service, request, method)`, which must decode the
/// method's input and encode its output.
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
