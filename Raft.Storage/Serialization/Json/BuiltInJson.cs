using System.Diagnostics.CodeAnalysis;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace Raft.Storage.Serialization;

/// <summary>JSON metadata that a trimmed program need not generate itself.</summary>
[JsonSourceGenerationOptions(GenerationMode = JsonSourceGenerationMode.Metadata)]
[JsonSerializable(typeof(object))]
[JsonSerializable(typeof(string))]
[JsonSerializable(typeof(bool))]
[JsonSerializable(typeof(int))]
[JsonSerializable(typeof(long))]
[JsonSerializable(typeof(double))]
[JsonSerializable(typeof(decimal))]
[JsonSerializable(typeof(Guid))]
[JsonSerializable(typeof(DateTimeOffset))]
[JsonSerializable(typeof(byte[]))]
internal sealed partial class BuiltInJson : JsonSerializerContext
{
    /// <summary>Options for all types if the program allows reflection, and otherwise for the types above.</summary>
    [UnconditionalSuppressMessage("Trimming", "IL2026", Justification = "Trimming turns the feature switch off.")]
    [UnconditionalSuppressMessage("AOT", "IL3050", Justification = "Native AOT turns the feature switch off.")]
    public static JsonSerializerOptions Fallback =>
        JsonSerializer.IsReflectionEnabledByDefault ? JsonSerializerOptions.Default : Default.Options;
}
