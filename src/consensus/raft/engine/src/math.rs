//! Mathematical functions for SQLite (src/query/sqlite/engine.c), computed by the crate libm in plain arithmetic: one C
//! library, or one processor, rounds the last bit otherwise than the next, and what statements compute with them is
//! stored on all nodes.

macro_rules! functions {
    ($($ours:ident = $theirs:ident($($x:ident),+);)+) => {
        $(
            #[unsafe(no_mangle)]
            pub extern "C" fn $ours($($x: f64),+) -> f64 {
                libm::$theirs($($x),+)
            }
        )+
    };
}

functions! {
    rq_math_acos = acos(x);
    rq_math_acosh = acosh(x);
    rq_math_asin = asin(x);
    rq_math_asinh = asinh(x);
    rq_math_atan = atan(x);
    rq_math_atan2 = atan2(y, x);
    rq_math_atanh = atanh(x);
    rq_math_ceil = ceil(x);
    rq_math_cos = cos(x);
    rq_math_cosh = cosh(x);
    rq_math_exp = exp(x);
    rq_math_floor = floor(x);
    rq_math_fmod = fmod(x, y);
    rq_math_log = log(x);
    rq_math_log10 = log10(x);
    rq_math_log2 = log2(x);
    rq_math_pow = pow(x, y);
    rq_math_sin = sin(x);
    rq_math_sinh = sinh(x);
    rq_math_sqrt = sqrt(x);
    rq_math_tan = tan(x);
    rq_math_tanh = tanh(x);
    rq_math_trunc = trunc(x);
}
