namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// The settings of cjson. They are reset for each script, because settings that persisted could differ between
/// replicas.
/// </summary>
internal sealed class JsonOptions
{
    // The three arguments of cjson.encode_sparse_array.
    public bool SparseConvert { get; set; }

    public int SparseRatio { get; set; }

    public int SparseSafe { get; set; }

    public int EncodeMaxDepth { get; set; }

    public int DecodeMaxDepth { get; set; }

    public int NumberPrecision { get; set; }

    /// <summary>cjson.encode_keep_buffer.</summary>
    public bool KeepsBuffer { get; set; }

    public InvalidNumberEncoding InvalidNumbers { get; set; }

    public bool DecodeInvalidNumbers { get; set; }

    /// <summary>cjson.decode_array_with_array_mt: whether decoded arrays get <see cref="ArrayMetatable"/>.</summary>
    public bool MarksDecodedArrays { get; set; }

    /// <summary>
    /// Whether a table counts as an array if its metatable has __is_cjson_array. It is true once all members of the
    /// Raft group run a release that supports this, and is not reset between scripts.
    /// </summary>
    public bool SupportsArrayMetatable { get; set; }

    /// <summary>The Lua registry reference of the metatable that marks decoded arrays.</summary>
    public int ArrayMetatable { get; set; }

    public JsonOptions() => Reset();

    public void Reset()
    {
        SparseConvert = false;
        SparseRatio = 2;
        SparseSafe = 10;
        EncodeMaxDepth = 1000;
        DecodeMaxDepth = 1000;
        NumberPrecision = 14;
        KeepsBuffer = true;
        InvalidNumbers = InvalidNumberEncoding.Refused;
        DecodeInvalidNumbers = true;
        MarksDecodedArrays = false;
    }
}

/// <summary>How cjson.encode handles infinity and NaN.</summary>
internal enum InvalidNumberEncoding
{
    Refused,

    AsNumber,

    AsNull,
}
