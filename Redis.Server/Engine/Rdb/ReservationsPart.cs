using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Saves the <see cref="Reservations"/> in snapshots, newest first. Without reservations, nothing is saved.
/// </summary>
internal sealed class ReservationsPart(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-reservations";

    // The field is a format byte followed by the reservations. Each has its waiter, the reply to store for RAFT.ONCE,
    // and the elements taken from each key. The second format adds each key's database, which MOVE or SWAPDB may have
    // changed since the pop.
    private const byte FirstFormat = 1, FormatWithDatabases = 2;

    private Reservations Reservations => context.Databases.Blocked.Reservations;

    public void Save(RdbExtras extras)
    {
        if (Reservations.Count == 0)
            return;

        ByteBuilder writer = new();
        byte format = context.Version >= GroupVersion.ReservedKeys ? FormatWithDatabases : FirstFormat;
        writer.Put(format);
        foreach (Reservation reservation in Reservations.NewestFirst())
        {
            WriteWaiter(writer, reservation.Waiter);
            writer.PutWord(reservation.TokenReply).Put(reservation.Taken.Count);
            foreach (TakenElements taken in reservation.Taken)
            {
                if (format == FormatWithDatabases)
                    writer.Put(taken.Database);

                writer.Put((byte)taken.Source).PutWord(taken.Key).Put(taken.Expiry).PutWords(taken.Words);
            }
        }

        extras.Add(Field, writer.ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        Reservations.Clear();
        foreach (Reservation reservation in Enumerable.Reverse(Read(extras)))
            Reservations.Add(reservation);
    }

    /// <summary>
    /// Puts the reserved elements back into their keys. No client had received them when the backup was taken, so they
    /// belong to its data.
    /// </summary>
    public void RestoreBackup(RdbExtras extras)
    {
        if (context.Version < GroupVersion.Reservations)
            return; // older members ignore the field

        foreach (Reservation reservation in Read(extras))
            reservation.Taken.ForEach(taken => taken.PutBack(context));
    }

    private static List<Reservation> Read(RdbExtras extras)
    {
        List<Reservation> reservations = [];
        if (extras.Find(Field) is not { } bytes)
            return reservations;

        ByteReader reader = new(bytes, 0);
        byte format = reader.Byte();
        if (format is not (FirstFormat or FormatWithDatabases))
            throw new FormatException("the reserved elements have an unknown format");

        while (!reader.IsAtEnd)
        {
            Reservation reservation = new(ReadWaiter(ref reader)) { TokenReply = reader.Word() };
            for (int left = reader.Count(itemSize: 1); left > 0; left--)
            {
                int database = format == FormatWithDatabases ? reader.Int() : reservation.Waiter.Database;
                reservation.Taken.Add(new TakenElements(
                    Source: (ElementSource)reader.Byte(),
                    Database: database,
                    Key: reader.Word(),
                    Expiry: reader.Long(),
                    Words: reader.Words()));
            }

            reservations.Add(reservation);
        }

        return reservations;
    }

    private static void WriteWaiter(ByteBuilder writer, BlockedClient waiter)
    {
        writer.Put(waiter.Id.Term).Put(waiter.Id.Index).Put(waiter.Deadline).Put((byte)waiter.Type);
        writer.PutWords(waiter.Keys).PutWord(waiter.Frame).Put(waiter.Database).Put(waiter.IncarnationId);
        writer.PutFlag(waiter.Once is not null);
        if (waiter.Once is { } once)
        {
            writer.PutWord(once.Token).Put(once.Fingerprint).Put(once.Slot).Put(once.Version);
        }
    }

    private static BlockedClient ReadWaiter(ref ByteReader reader)
    {
        EntryPosition id = reader.Position();
        long deadline = reader.Long();
        byte type = reader.Byte();
        byte[][] keys = [.. reader.Words()];
        return new BlockedClient(id, deadline, (RedisType)type, keys, Frame: reader.Word(), Database: reader.Int())
        {
            IncarnationId = reader.Long(),
            Once = reader.Byte() == 0 ? null : new OnceWaiter(
                Token: reader.Word(), Fingerprint: (ulong)reader.Long(), Slot: reader.Int(), Version: reader.Int()),
        };
    }
}
