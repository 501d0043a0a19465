using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// A key's <see cref="CountedSize"/>, and the part of it that <see cref="HashValue.DiscountFor"/> waives. Both are
/// summed at every group version, so neither raising the version nor loading a snapshot has to visit the keys again.
/// </summary>
internal readonly record struct KeySize(long Bytes, long Discount = 0)
{
    public static KeySize Of(int nameLength, in RedisValue value) =>
        new(CountedSize.OfKey(nameLength, value.CountedBytes), value.DiscountFor(nameLength));
}
