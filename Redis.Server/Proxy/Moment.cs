namespace Redis.Server.Proxy;

/// <summary>The readings of both clocks, in milliseconds.</summary>
/// <param name="Monotonic">May stand still while the machine is suspended.</param>
/// <param name="Wall">May be set back.</param>
internal readonly record struct Moment(long Monotonic, long Wall)
{
    /// <summary>The time since an earlier moment, by the clock that has advanced more.</summary>
    public long Since(Moment earlier) => Math.Max(Monotonic - earlier.Monotonic, Wall - earlier.Wall);
}
