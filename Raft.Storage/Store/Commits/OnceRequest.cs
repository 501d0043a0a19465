namespace Raft.Storage.Store;

/// <summary>A request that runs once. Its row has its hash and its result, and is written by its transaction.</summary>
/// <remarks>
/// The time "12:00+01:00" in a client's JSON becomes a local time, whose clock reads differently in each time zone. The
/// hash in the row has that reading, as in release 0.15.0, and so it also fits a time that has lost its kind in a
/// database. A request with local times has a second row, with a hash of their moments in UTC.
/// </remarks>
/// <param name="Id">The id that the client has chosen.</param>
/// <param name="Hash">The hash of the request.</param>
/// <param name="HashInUtc">The hash with local times converted; null if the request has none.</param>
internal sealed record OnceRequest(string Id, byte[] Hash, byte[]? HashInUtc)
{
    private string KeyOfHashInUtc => $"\0{Id}";

    /// <exception cref="ArgumentException">Another request has taken effect with the id.</exception>
    public T Run<T>(RaftTransaction transaction, Func<RaftTransaction, T> function, ValueCodecs codecs, TimeSpan life)
    {
        if (transaction.Read(StoreItem.RequestTable, Id) is { } row)
            return IsStoredIn(row, transaction) ? ResultIn<T>(row, codecs) : throw OtherRequest(requestId: Id);

        T result = function(transaction);
        byte[] stored = codecs.OfResult<T>().Encode(result, header: Hash);
        transaction.Write(StoreItem.RequestTable, Id, stored, life);
        if (HashInUtc is not null)
            transaction.Write(StoreItem.RequestTable, KeyOfHashInUtc, HashInUtc, life);

        // Storing a lazy query has run it, and the caller could not run it again.
        return LazyQueries.AreIn(result, transaction) ? ResultIn<T>(stored, codecs) : result;
    }

    private static ArgumentException OtherRequest(string requestId) => new(
        $"Another request has taken effect with the id '{requestId}'. Give each request an id of its own.",
        nameof(requestId));

    private bool IsStoredIn(byte[] row, RaftTransaction transaction)
    {
        byte[]? storedInUtc = transaction.Read(StoreItem.RequestTable, KeyOfHashInUtc);
        bool isSameMoment = (storedInUtc ?? row).StartsWith(HashInUtc ?? Hash);
        bool haveLocalTimes = storedInUtc is not null && HashInUtc is not null;
        return isSameMoment || (!haveLocalTimes && row.StartsWith(Hash));
    }

    private T ResultIn<T>(byte[] row, ValueCodecs codecs)
    {
        try
        {
            return codecs.OfResult<T>().Decode(row.AsMemory(Hash.Length));
        }
        catch (Exception exception)
        {
            throw new LostResultException(exception.Message);
        }
    }
}
