using System.Buffers.Binary;
using Microsoft.Extensions.Caching.Distributed;
using Raft.Storage.Store;

namespace Raft.Storage.AspNetCore;

/// <summary>A cache whose entries are rows that expire. They bypass the store's serializer. Thread-safe.</summary>
/// <remarks>
/// A row has its <see cref="Lifetime"/>, and then the value. A sliding entry lives a little longer than its window, and
/// a read renews it only when that slack is used up. So it never expires early, and most reads write nothing.
/// </remarks>
internal sealed class StoreCache(RaftStore store) : IDistributedCache
{
    private static readonly RaftTable<byte[]> Entries = RaftTable<byte[]>.OfLibrary("aspnetcore\0cache");

    public byte[]? Get(string key) => GetAsync(key).GetAwaiter().GetResult();

    public void Set(string key, byte[] value, DistributedCacheEntryOptions options) =>
        SetAsync(key, value, options).GetAwaiter().GetResult();

    public void Refresh(string key) => RefreshAsync(key).GetAwaiter().GetResult();

    public void Remove(string key) => RemoveAsync(key).GetAwaiter().GetResult();

    public async Task<byte[]?> GetAsync(string key, CancellationToken token = default)
    {
        (byte[]? row, bool needsRenewal) = await store.ReadAsync(tx => Read(tx, key), token).ConfigureAwait(false);
        try
        {
            if (needsRenewal)
                await RenewAsync(key, token).ConfigureAwait(false);
        }
        catch (Exception exception) when (exception is RaftUnavailableException or RaftOutcomeUnknownException)
        {
            // Reads go on while writes are refused, as with full disks. The next one tries to renew again.
        }

        return row?[Lifetime.Size..];
    }

    public async Task RefreshAsync(string key, CancellationToken token = default)
    {
        if (await store.ReadAsync(tx => Read(tx, key).NeedsRenewal, token).ConfigureAwait(false))
            await RenewAsync(key, token).ConfigureAwait(false);
    }

    public Task SetAsync(
        string key, byte[] value, DistributedCacheEntryOptions options, CancellationToken token = default)
    {
        ArgumentNullException.ThrowIfNull(value);
        ArgumentNullException.ThrowIfNull(options);
        return store.RunAsync(Write, token);

        void Write(RaftTransaction tx)
        {
            long now = tx.Now.ToUnixTimeMilliseconds();
            Lifetime lifetime = Lifetime.Of(options, now);
            tx.Write(Entries.Name, key, lifetime.Before(value), lifetime.OfRow(now));
        }
    }

    public Task RemoveAsync(string key, CancellationToken token = default) =>
        store.RunAsync(tx => tx.Write(Entries.Name, key, value: null, expiresAfter: null), token);

    private static (byte[]? Row, bool NeedsRenewal) Read(RaftTransaction tx, string key)
    {
        if (tx.ReadCommitted(Entries.Name, key) is not { Value: { } row } item)
            return default;

        long now = tx.Now.ToUnixTimeMilliseconds();
        Lifetime lifetime = Lifetime.Read(row);
        return now >= lifetime.Deadline ? default : (row, item.LivesUntil < now + lifetime.Promised(now));
    }

    // It reads again, because another caller may have renewed, replaced or removed the entry meanwhile.
    private Task RenewAsync(string key, CancellationToken token) => store.RunAsync(
        tx =>
        {
            if (Read(tx, key) is ({ } row, NeedsRenewal: true))
                tx.Touch(Entries, key, Lifetime.Read(row).OfRow(tx.Now.ToUnixTimeMilliseconds()));
        },
        token);

    /// <summary>How long an entry lives, in milliseconds of cluster time.</summary>
    /// <param name="Deadline">The absolute expiry, or <see cref="Never"/>.</param>
    /// <param name="Window">The sliding expiry, or <see cref="Never"/>.</param>
    private readonly record struct Lifetime(long Deadline, long Window)
    {
        public const int Size = 2 * sizeof(long);

        // About 4,000 years, so that no sum overflows.
        private const long Never = 1L << 47;
        private const int MaxRenewalsPerWindow = 20;

        public static Lifetime Of(DistributedCacheEntryOptions options, long now)
        {
            long absolute = options.AbsoluteExpiration?.ToUnixTimeMilliseconds() ?? Never;
            if (absolute <= now)
            {
                throw new ArgumentOutOfRangeException(
                    nameof(options), options.AbsoluteExpiration, "The absolute expiration must be in the future.");
            }

            long relative = now + MillisecondsOf(options.AbsoluteExpirationRelativeToNow);
            long deadline = Math.Min(Math.Min(absolute, relative), Never);
            return new Lifetime(deadline, MillisecondsOf(options.SlidingExpiration));
        }

        public static Lifetime Read(ReadOnlySpan<byte> row) => new(
            BinaryPrimitives.ReadInt64LittleEndian(row), BinaryPrimitives.ReadInt64LittleEndian(row[sizeof(long)..]));

        public byte[] Before(byte[] value)
        {
            byte[] row = new byte[Size + value.Length];
            BinaryPrimitives.WriteInt64LittleEndian(row, Deadline);
            BinaryPrimitives.WriteInt64LittleEndian(row.AsSpan(sizeof(long)), Window);
            value.CopyTo(row, Size);
            return row;
        }

        /// <summary>How long a use of the entry keeps it alive. One that does not slide gains nothing.</summary>
        public long Promised(long now) => Window == Never ? 0 : Math.Min(Window, Deadline - now);

        /// <summary>The expiry of a row that is written now. Reads enforce the deadline, so the row may outlive it.
        /// </summary>
        public TimeSpan? OfRow(long now) =>
            Window != Never ? TimeSpan.FromMilliseconds(Promised(now) + (Promised(now) / MaxRenewalsPerWindow) + 1)
            : Deadline != Never ? TimeSpan.FromMilliseconds(Deadline - now)
            : null;

        private static long MillisecondsOf(TimeSpan? time) =>
            (long)Math.Min(Math.Ceiling(time?.TotalMilliseconds ?? Never), Never);
    }
}
