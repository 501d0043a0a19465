using System.Buffers.Binary;

namespace Redis.Server.Engine;

/// <summary>
/// Saves the blocked commands such as BLPOP ("waiters") in auxiliary RDB fields of a snapshot, and restores them. The
/// main field lists the waiters in order of arrival. Each attribute that a later release added has a separate field, so
/// that older releases can ignore it. Such a field has one item per waiter, in the same order.
/// </summary>
internal sealed class BlockedClientsPart(BlockedClients clients) : ISnapshotPart
{
    private const string MainField = "raft-blocked";

    // Each waiter's database number. Omitted if all are 0.
    private const string DatabasesField = "raft-blocked-databases";

    // The error that each waiter gets instead of being served, because its user lost permission; length-prefixed.
    // Omitted if there are none.
    private const string ErrorsField = "raft-blocked-refusals";

    // For requests sent with an idempotency token (RAFT.ONCE): each waiter's RESP version, hash slot, request
    // fingerprint and length-prefixed token. A waiter without a token has zeros. Omitted if no waiter has a token.
    private const string TokensField = "raft-blocked-tokens";

    // For each waiter, the 8-byte id of the server process that its client is connected to. The id changes at every
    // restart. Omitted if no id is known.
    private const string IncarnationsField = "raft-blocked-runs";

    // One byte per waiter: 1 if it is suspended. After an election, a waiter is suspended until its node confirms that
    // the client is still connected. Omitted if no waiter is suspended.
    private const string SuspendedField = "raft-blocked-suspended";

    public void Save(RdbExtras extras)
    {
        using MemoryStream bytes = new();
        using BinaryWriter writer = new(bytes);
        writer.Write(clients.Count);
        foreach (BlockedClient client in clients.InArrivalOrder)
        {
            writer.Write(client.Id.Term);
            writer.Write(client.Id.Index);
            writer.Write(client.Deadline);
            writer.Write((byte)client.Type);
            writer.Write(client.Keys.Length);
            foreach (byte[] key in client.Keys)
            {
                writer.Write(key.Length);
                writer.Write(key);
            }

            writer.Write(client.Frame.Length);
            writer.Write(client.Frame);
        }

        writer.Flush();
        extras.Add(MainField, bytes.ToArray());
        SaveErrors(extras);
        SaveTokens(extras);
        SaveIncarnations(extras);
        if (clients.InArrivalOrder.Any(static client => client.IsSuspended))
            extras.Add(SuspendedField, [.. clients.InArrivalOrder.Select(static c => (byte)(c.IsSuspended ? 1 : 0))]);
        if (!clients.InArrivalOrder.Any(static client => client.Database > 0))
            return;
        byte[] databases = new byte[clients.Count * sizeof(int)];
        int index = 0;
        foreach (BlockedClient client in clients.InArrivalOrder)
            BinaryPrimitives.WriteInt32LittleEndian(databases.AsSpan(index++ * sizeof(int)), client.Database);
        extras.Add(DatabasesField, databases);
    }

    public void Restore(RdbExtras extras)
    {
        clients.Clear();
        if (extras.Find(MainField) is not { } bytes)
            return;
        using BinaryReader reader = new(new MemoryStream(bytes));
        byte[]? databases = extras.Find(DatabasesField);
        byte[]? incarnations = extras.Find(IncarnationsField);
        byte[]? suspended = extras.Find(SuspendedField);
        using BinaryReader? errorReader = extras.Find(ErrorsField) is { } errors
            ? new BinaryReader(new MemoryStream(errors)) : null;
        try
        {
            int count = reader.ReadInt32();
            for (int i = 0; i < count; i++)
            {
                clients.Add(Read(reader) with
                {
                    Database = databases is null
                        ? 0 : BinaryPrimitives.ReadInt32LittleEndian(databases.AsSpan(i * sizeof(int))),
                    PendingError = errorReader?.ReadBytes(ReadLength(errorReader)) ?? [],
                    IncarnationId = incarnations is null
                        ? 0
                        : BinaryPrimitives.ReadInt64LittleEndian(incarnations.AsSpan(i * sizeof(long))),
                    IsSuspended = suspended is not null && suspended.AsSpan(i, 1)[0] != 0,
                });
            }

            RestoreTokens(extras);
        }
        catch (Exception exception) when (exception is EndOfStreamException or ArgumentException)
        {
            throw new FormatException("the waiting commands cannot be read", exception);
        }
    }

    private void SaveErrors(RdbExtras extras)
    {
        if (!clients.InArrivalOrder.Any(static client => client.PendingError.Length > 0))
            return;
        using MemoryStream bytes = new();
        using BinaryWriter writer = new(bytes);
        foreach (BlockedClient client in clients.InArrivalOrder)
        {
            writer.Write(client.PendingError.Length);
            writer.Write(client.PendingError);
        }

        writer.Flush();
        extras.Add(ErrorsField, bytes.ToArray());
    }

    private void SaveTokens(RdbExtras extras)
    {
        if (!clients.InArrivalOrder.Any(static client => client.Once is not null))
            return;
        using MemoryStream bytes = new();
        using BinaryWriter writer = new(bytes);
        foreach (BlockedClient client in clients.InArrivalOrder)
        {
            OnceWaiter once = client.Once ?? new OnceWaiter([], 0, 0, 0);
            writer.Write((byte)once.Version);
            writer.Write((short)once.Slot);
            writer.Write(once.Fingerprint);
            writer.Write(once.Token.Length);
            writer.Write(once.Token);
        }

        writer.Flush();
        extras.Add(TokensField, bytes.ToArray());
    }

    private void RestoreTokens(RdbExtras extras)
    {
        if (extras.Find(TokensField) is not { } bytes)
            return;
        using BinaryReader reader = new(new MemoryStream(bytes));
        foreach (BlockedClient client in clients.InArrivalOrder)
        {
            (byte version, short slot, ulong fingerprint) =
                (reader.ReadByte(), reader.ReadInt16(), reader.ReadUInt64());
            byte[] token = reader.ReadBytes(ReadLength(reader));
            if (version > 0)
                clients.AttachToken(client.Id, new OnceWaiter(token, fingerprint, slot, version));
        }
    }

    private void SaveIncarnations(RdbExtras extras)
    {
        if (!clients.InArrivalOrder.Any(static client => client.IncarnationId != 0))
            return;
        byte[] incarnations = new byte[clients.Count * sizeof(long)];
        int index = 0;
        foreach (BlockedClient client in clients.InArrivalOrder)
            BinaryPrimitives.WriteInt64LittleEndian(incarnations.AsSpan(index++ * sizeof(long)), client.IncarnationId);
        extras.Add(IncarnationsField, incarnations);
    }

    private static BlockedClient Read(BinaryReader reader)
    {
        EntryPosition id = new(reader.ReadInt64(), reader.ReadInt64());
        long deadline = reader.ReadInt64();
        RedisType type = (RedisType)reader.ReadByte();
        byte[][] keys = new byte[ReadLength(reader)][];
        for (int i = 0; i < keys.Length; i++)
            keys[i] = reader.ReadBytes(ReadLength(reader));
        byte[] frame = reader.ReadBytes(ReadLength(reader));
        return new BlockedClient(id, deadline, type, keys, frame) { WritesSecondKey = IsMove(frame) };
    }

    private static bool IsMove(byte[] frame)
    {
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        return parser.Parse(frame, out _) == ParseStatus.Complete && parser.Count > 0
            && (parser.Args(frame).Is(0, "blmove"u8) || parser.Args(frame).Is(0, "brpoplpush"u8));
    }

    /// <summary>Reads a length and checks that it does not exceed the remaining bytes.</summary>
    private static int ReadLength(BinaryReader reader)
    {
        int length = reader.ReadInt32();
        return length >= 0 && length <= reader.BaseStream.Length - reader.BaseStream.Position
            ? length : throw new EndOfStreamException();
    }
}
