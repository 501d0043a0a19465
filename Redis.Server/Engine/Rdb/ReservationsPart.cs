namespace Redis.Server.Engine;

/// <summary>Saves the <see cref="Reservations"/> in snapshots, newest first, unless there are none.</summary>
internal sealed class ReservationsPart(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-reservations";
    private const byte Format = 1;

    private Reservations Reservations => context.Databases.Blocked.Reservations;

    public void Save(RdbExtras extras)
    {
        if (Reservations.Count == 0)
            return;

        using MemoryStream bytes = new();
        using BinaryWriter writer = new(bytes);
        writer.Write(Format);
        foreach (Reservation reservation in Reservations.NewestFirst())
        {
            WriteWaiter(writer, reservation.Waiter);
            WriteBytes(writer, reservation.TokenReply);
            writer.Write(reservation.Taken.Count);
            foreach (TakenElements taken in reservation.Taken)
            {
                writer.Write((byte)taken.Source);
                WriteBytes(writer, taken.Key);
                writer.Write(taken.Expiry);
                WriteWords(writer, taken.Words);
            }
        }

        writer.Flush();
        extras.Add(Field, bytes.ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        Reservations.Clear();
        foreach (Reservation reservation in Enumerable.Reverse(Read(extras)))
            Reservations.Add(reservation);
    }

    /// <summary>No client had these elements when the backup was taken, so they belong to its data.</summary>
    public void RestoreBackup(RdbExtras extras)
    {
        if (context.Version < GroupVersion.Reservations)
            return; // older members ignore the field

        foreach (Reservation reservation in Read(extras))
            reservation.Taken.ForEach(taken => taken.PutBack(context, reservation.Waiter.Database));
    }

    private static List<Reservation> Read(RdbExtras extras)
    {
        List<Reservation> reservations = [];
        if (extras.Find(Field) is not { } bytes)
            return reservations;

        PayloadReader reader = new(bytes, 0);
        if (reader.Byte() != Format)
            throw new FormatException("the reserved elements have an unknown format");

        while (!reader.IsAtEnd)
        {
            Reservation reservation = new(ReadWaiter(ref reader)) { TokenReply = ReadBytes(ref reader) };
            for (int left = reader.Count(itemSize: 1); left > 0; left--)
            {
                reservation.Taken.Add(new TakenElements(
                    (ElementSource)reader.Byte(), ReadBytes(ref reader), reader.Long(), ReadWords(ref reader)));
            }

            reservations.Add(reservation);
        }

        return reservations;
    }

    private static void WriteWaiter(BinaryWriter writer, BlockedClient waiter)
    {
        writer.Write(waiter.Id.Term);
        writer.Write(waiter.Id.Index);
        writer.Write(waiter.Deadline);
        writer.Write((byte)waiter.Type);
        WriteWords(writer, waiter.Keys);
        WriteBytes(writer, waiter.Frame);
        writer.Write(waiter.Database);
        writer.Write(waiter.IncarnationId);
        writer.Write(waiter.Once is not null);
        if (waiter.Once is { } once)
        {
            WriteBytes(writer, once.Token);
            writer.Write(once.Fingerprint);
            writer.Write(once.Slot);
            writer.Write(once.Version);
        }
    }

    private static BlockedClient ReadWaiter(ref PayloadReader reader)
    {
        (EntryPosition id, long deadline, byte type) = (reader.Position(), reader.Long(), reader.Byte());
        byte[][] keys = [.. ReadWords(ref reader)];
        return new BlockedClient(id, deadline, (RedisType)type, keys, ReadBytes(ref reader), reader.Int())
        {
            IncarnationId = reader.Long(),
            Once = reader.Byte() == 0 ? null
                : new OnceWaiter(ReadBytes(ref reader), (ulong)reader.Long(), reader.Int(), reader.Int()),
        };
    }

    private static void WriteWords(BinaryWriter writer, IReadOnlyList<byte[]> words)
    {
        writer.Write(words.Count);
        foreach (byte[] word in words)
            WriteBytes(writer, word);
    }

    private static List<byte[]> ReadWords(ref PayloadReader reader)
    {
        List<byte[]> words = [];
        for (int left = reader.Count(sizeof(int)); left > 0; left--)
            words.Add(ReadBytes(ref reader));

        return words;
    }

    private static void WriteBytes(BinaryWriter writer, byte[] bytes)
    {
        writer.Write(bytes.Length);
        writer.Write(bytes);
    }

    private static byte[] ReadBytes(ref PayloadReader reader) => reader.Take(reader.Int()).ToArray();
}
