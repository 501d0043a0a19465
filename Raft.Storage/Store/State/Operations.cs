namespace Raft.Storage.Store;

/// <summary>
/// The first byte of an operation in an entry. The fields that follow are named below. A length of 4 bytes precedes
/// each text and value. Names and keys are UTF-8.
/// </summary>
internal enum Operation : byte
{
    /// <summary>The name of the table of the next operations.</summary>
    Table = 0,

    /// <summary>A key, and the stamp that it had (8 bytes), which is 0 if it was absent.</summary>
    Read = 1,

    /// <summary>
    /// Both bounds of a <see cref="KeyRange"/> in UTF-16, with the length -1 for none. Then the number of its items (4
    /// bytes) and the sum of their fingerprints (8).
    /// </summary>
    Scan = 2,

    /// <summary>
    /// A key, its lifetime in milliseconds (8 bytes), and its value. The lifetime 0 means no limit. From protocol 11
    /// on, the highest number keeps the row's expiry.
    /// </summary>
    Set = 3,

    /// <summary>A key.</summary>
    Remove = 4,

    /// <summary>
    /// The application version under which the function ran (4 bytes). It is the first operation of every transaction
    /// of protocol 11, and only such a transaction removes expired keys.
    /// </summary>
    ApplicationVersion = 5,

    /// <summary>
    /// The <see cref="StoredTable.CatalogStamp"/> (8 bytes). It precedes every operation that relies on the table's
    /// slots. This kind and the following ones need protocol 11.
    /// </summary>
    ReadCatalog = 6,

    /// <summary>
    /// A slot and an <see cref="IndexPart"/> (1 byte each), the four texts of an <see cref="IndexRange"/>, and the
    /// count and the sum, all as in <see cref="Scan"/>.
    /// </summary>
    ScanIndex = 7,

    /// <summary>The number of the table's rows (8 bytes).</summary>
    Count = 8,

    /// <summary>
    /// The <see cref="IndexKey"/> for each slot as one value, and then the fields of <see cref="Set"/>.
    /// </summary>
    SetWithKeys = 9,

    /// <summary>A key, and its new lifetime (8 bytes).</summary>
    Touch = 10,

    /// <summary>
    /// A key and its stamp (8 bytes), a slot (1), and an <see cref="IndexKey"/> as a value. A row that has another
    /// stamp is skipped. A transaction with this kind or the next has no other writes.
    /// </summary>
    Fill = 11,

    /// <summary>The name of an index, and a <see cref="CatalogChange"/> (1 byte).</summary>
    ChangeCatalog = 12,
}

/// <summary>What an entry does to an index.</summary>
internal enum CatalogChange : byte
{
    /// <summary>Adds it. It is filled at once if its table is empty.</summary>
    Add = 0,
    MarkFilled = 1,
    MarkUnfilled = 2,
    Drop = 3,
}
