using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Saves the waiters in auxiliary RDB fields of a snapshot, and restores them. The main field lists the waiters in
/// order of arrival. Each attribute that a later release added has a separate field, so that older releases can ignore
/// it. Such a field has one item per waiter, in the same order.
/// </summary>
internal sealed class BlockedClientsPart(CommandContext context) : ISnapshotPart
{
    private const string MainField = "raft-blocked";

    // Each waiter's database number. Omitted if all are 0.
    private const string DatabasesField = "raft-blocked-databases";

    // The error that each waiter gets instead of being served, because its user lost permission; length-prefixed.
    // Omitted if there are none.
    private const string ErrorsField = "raft-blocked-refusals";

    // For requests sent with a token: each waiter's RESP version, hash slot, request fingerprint and length-prefixed
    // token. A waiter without a token has zeros. Omitted if no waiter has a token.
    private const string TokensField = "raft-blocked-tokens";

    // For each waiter, the 8-byte session id of its client's node. Omitted if no id is known.
    private const string IncarnationsField = "raft-blocked-runs";

    // One byte per waiter: 1 if it is suspended. Omitted if no waiter is suspended.
    private const string SuspendedField = "raft-blocked-suspended";

    // The name of each waiter's user, length-prefixed. Omitted if none is known.
    private const string UsersField = "raft-blocked-users";

    // Each waiter's WakeAt. Omitted if all are 0.
    private const string WakeTimesField = "raft-blocked-wake-times";

    private readonly BlockedClients _clients = context.Databases.Blocked;

    public void Save(RdbExtras extras) => Save(extras, hasWakeTimes: true);

    /// <summary>Snapshots of earlier releases lack the wake times, so upgraded members may differ in them.</summary>
    public void SaveForDigest(RdbExtras extras) =>
        Save(extras, hasWakeTimes: context.Version >= GroupVersion.WholeSnapshots);

    public void Restore(RdbExtras extras)
    {
        _clients.Clear();
        if (!TryOpen(extras, MainField, out ByteReader main))
            return;
        bool hasDatabases = TryOpen(extras, DatabasesField, out ByteReader databases);
        bool hasErrors = TryOpen(extras, ErrorsField, out ByteReader errors);
        bool hasIncarnations = TryOpen(extras, IncarnationsField, out ByteReader incarnations);
        bool hasSuspended = TryOpen(extras, SuspendedField, out ByteReader suspended);
        bool hasUsers = TryOpen(extras, UsersField, out ByteReader users);
        bool hasWakeTimes = TryOpen(extras, WakeTimesField, out ByteReader wakeTimes);
        try
        {
            for (int left = main.Int(); left > 0; left--)
            {
                EntryPosition id = main.Position();
                long deadline = main.Long();
                byte type = main.Byte();
                List<byte[]> keys = main.Words();
                byte[] frame = main.Word();
                _clients.Add(new BlockedClient(id, deadline, (RedisType)type, [.. keys], frame)
                {
                    Database = hasDatabases ? databases.Int() : 0,
                    User = hasUsers ? AclText.Decode(users.Word()) : "",
                    PendingError = hasErrors ? errors.Word() : [],
                    IncarnationId = hasIncarnations ? incarnations.Long() : 0,
                    IsSuspended = hasSuspended && suspended.Byte() != 0,
                    WakeAt = hasWakeTimes ? wakeTimes.Long() : 0,
                });
            }

            RestoreTokens(extras);
        }
        catch (Exception exception) when (exception is FormatException or ArgumentException)
        {
            throw new FormatException("the waiting commands cannot be read", exception);
        }
    }

    private void Save(RdbExtras extras, bool hasWakeTimes)
    {
        ByteBuilder main = new ByteBuilder().Put(_clients.Count);
        foreach (BlockedClient client in _clients.InArrivalOrder)
        {
            main.Put(client.Id.Term).Put(client.Id.Index).Put(client.Deadline).Put((byte)client.Type);
            main.PutWords(client.Keys).PutWord(client.Frame);
        }

        extras.Add(MainField, main.ToArray());
        Add(ErrorsField, client => client.PendingError.Length > 0, (to, client) => to.PutWord(client.PendingError));
        Add(TokensField, client => client.Once is not null, (to, client) =>
        {
            OnceWaiter once = client.Once ?? new OnceWaiter([], 0, 0, 0);
            return to.Put((byte)once.Version).Put((short)once.Slot).Put(once.Fingerprint).PutWord(once.Token);
        });
        Add(IncarnationsField, client => client.IncarnationId != 0, (to, client) => to.Put(client.IncarnationId));
        Add(SuspendedField, client => client.IsSuspended, (to, client) => to.PutFlag(client.IsSuspended));
        Add(DatabasesField, client => client.Database > 0, (to, client) => to.Put(client.Database));
        Add(UsersField, client => client.User.Length > 0, (to, client) => to.PutWord(AclText.Bytes(client.User)));
        Add(WakeTimesField, client => hasWakeTimes && client.WakeAt != 0, (to, client) => to.Put(client.WakeAt));

        void Add(string name, Func<BlockedClient, bool> needsIt, Func<ByteBuilder, BlockedClient, ByteBuilder> put)
        {
            if (_clients.InArrivalOrder.Any(needsIt))
                extras.Add(name, _clients.InArrivalOrder.Aggregate(new ByteBuilder(), put).ToArray());
        }
    }

    private void RestoreTokens(RdbExtras extras)
    {
        if (!TryOpen(extras, TokensField, out ByteReader reader))
            return;
        foreach (BlockedClient client in _clients.InArrivalOrder)
        {
            byte version = reader.Byte();
            short slot = reader.Short();
            ulong fingerprint = (ulong)reader.Long();
            byte[] token = reader.Word();
            if (version > 0)
                _clients.AttachToken(client.Id, new OnceWaiter(token, fingerprint, slot, version));
        }
    }

    private static bool TryOpen(RdbExtras extras, string name, out ByteReader reader)
    {
        byte[]? bytes = extras.Find(name);
        reader = new ByteReader(bytes.AsSpan(), 0);
        return bytes is not null;
    }
}
